namespace Kapell.Core.Certificates;

/// <summary>The built-in certificate signers, and the rules that each applies to a signing request.</summary>
/// <remarks>Kubernetes: pkg/apis/certificates/helpers.go</remarks>
public static class Signers
{
    /// <summary>The signer of client certificates for the API server.</summary>
    public const string ApiClient = "kubernetes.io/kube-apiserver-client";

    /// <summary>The signer of the client certificates of kubelets.</summary>
    public const string KubeletClient = "kubernetes.io/kube-apiserver-client-kubelet";

    /// <summary>The signer of the serving certificates of kubelets.</summary>
    public const string KubeletServing = "kubernetes.io/kubelet-serving";

    /// <summary>The legacy signer, which has no rules for subjects or usages.</summary>
    public const string LegacyUnknown = "kubernetes.io/legacy-unknown";

    private const string Nodes = "system:nodes";
    private const string NodePrefix = "system:node:";
    private static readonly string[] ClientUsages = ["client auth", "digital signature", "key encipherment"];
    private static readonly string[] ServingUsages = ["digital signature", "key encipherment", "server auth"];

    /// <summary>Returns why the signer refuses the request; null if the request is valid or the signer has no rules.</summary>
    public static string? FaultOf(string signer, SigningRequest request, IReadOnlyList<string> usages) => signer switch
    {
        KubeletClient => KubeletClientFault(request, usages),
        KubeletServing => KubeletServingFault(request, usages),
        ApiClient => ApiClientFault(usages),
        _ => null,
    };

    /// <summary>Returns why the request is not valid for a kubelet client certificate, or null if it is.</summary>
    public static string? KubeletClientFault(SigningRequest request, IReadOnlyList<string> usages) =>
        request.Subject.Organizations is not [Nodes] ? "subject organization is not system:nodes"
        : request.DnsNames.Count > 0 ? "DNS subjectAltNames are not allowed"
        : request.Emails.Count > 0 ? "Email subjectAltNames are not allowed"
        : request.Addresses.Count > 0 ? "IP subjectAltNames are not allowed"
        : request.Uris.Count > 0 ? "URI subjectAltNames are not allowed"
        : !request.Subject.CommonName.StartsWith(NodePrefix, StringComparison.Ordinal)
        ? "subject common name does not begin with system:node:"
        : AreKubelets(usages, ClientUsages) ? null : $"usages did not match [{string.Join(' ', ClientUsages)}]";

    private static string? KubeletServingFault(SigningRequest request, IReadOnlyList<string> usages) =>
        request.Subject.Organizations is not [Nodes] ? "subject organization is not system:nodes"
        : request.DnsNames.Count + request.Addresses.Count == 0 ? "DNS or IP subjectAltName is required"
        : request.Emails.Count > 0 ? "Email subjectAltNames are not allowed"
        : request.Uris.Count > 0 ? "URI subjectAltNames are not allowed"
        : !AreKubelets(usages, ServingUsages) ? $"usages did not match [{string.Join(' ', ServingUsages)}]"
        : request.Subject.CommonName.StartsWith(NodePrefix, StringComparison.Ordinal) ? null
        : "subject common name does not begin with system:node:";

    private static string? ApiClientFault(IReadOnlyList<string> usages) =>
        !usages.Contains("client auth") || usages.Any(static u => u is not ("client auth" or "digital signature" or "key encipherment"))
            ? "usages must contain \"client auth\" and nothing but \"digital signature\" and \"key encipherment\" beside it" : null;

    // Only RSA keys support key encipherment, so newer kubelets leave that usage out.
    private static bool AreKubelets(IReadOnlyList<string> usages, string[] wanted) =>
        usages.Distinct().Order(StringComparer.Ordinal).SequenceEqual(wanted)
        || usages.Distinct().Order(StringComparer.Ordinal).SequenceEqual(wanted.Where(static u => u != "key encipherment"));
}
