using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Kinds.Pods;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Certificates;

/// <summary>certificates.k8s.io/v1 ClusterTrustBundle: X.509 trust anchors that pods can mount.</summary>
/// <remarks>Kubernetes: pkg/apis/certificates/validation ValidateClusterTrustBundle</remarks>
internal static class TrustBundleResource
{
    private const int BundleBytesMax = 1024 * 1024;
    private static readonly FieldPath Spec = FieldPath.New("spec");

    public static ResourceDefinition Definition { get; } = new()
    {
        Group = "certificates.k8s.io", Version = "v1", Kind = "ClusterTrustBundle", Plural = "clustertrustbundles",
        Singular = "clustertrustbundle", Namespaced = false, SchemaName = "io.k8s.api.certificates.v1.ClusterTrustBundle",
        StorageKey = "clustertrustbundles", NameRule = NameRule.PathSegment, UnconditionalUpdate = false,
        ValidateCreate = static o => [.. NameErrors(o), .. AnchorErrors(o.Object("spec").Text("trustBundle"))],
        ValidateUpdate = static (updated, old) =>
        {
            // An unchanged bundle is not parsed again, so that a stricter parser cannot block updates of the metadata.
            string bundle = updated.Object("spec").Text("trustBundle");
            List<FieldError> errors = bundle == old.Object("spec").Text("trustBundle") ? [] : AnchorErrors(bundle);
            Validating.Immutable(errors, Spec.Child("signerName"), updated.Object("spec").Text("signerName"),
                old.Object("spec").Text("signerName"));
            return errors;
        },
        SelectableFields = new Dictionary<string, Func<JsonElement, string>>
        {
            ["spec.signerName"] = static o => o.Get("spec").Text("signerName"),
        },
        Columns = [Columns.Name, Columns.Text("SignerName", "The signer that the trust anchors belong to.")],
        Row = static (o, _) => [Columns.NameOf(o), Columns.OrNone(o.Get("spec").Text("signerName"))],
    };

    /// <summary>Validates the signer and the name: the bundles of signer <c>example.com/a</c> begin with <c>example.com:a:</c>.</summary>
    private static List<FieldError> NameErrors(JsonObject o)
    {
        List<FieldError> errors = [];
        string name = o.Object("metadata").Text("name"), signer = o.Object("spec").Text("signerName");
        string prefix = signer.Length == 0 ? "" : signer.Replace('/', ':') + ":";
        Validating.Messages(errors, FieldPath.New("metadata", "name"), name,
            name.Length == 0 ? []
            : !name.StartsWith(prefix, StringComparison.Ordinal)
                ? [$"ClusterTrustBundle for signerName {signer} must be named with prefix {prefix}"]
            : signer.Length == 0 && name.Contains(':', StringComparison.Ordinal)
                ? ["ClusterTrustBundle without signer name must not have \":\" in its name"]
            : Names.IsDns1123Subdomain(name[prefix.Length..]));
        if (signer.Length > 0)
        {
            SignerNames.Validate(errors, Spec.Child("signerName"), signer);
        }

        return errors;
    }

    private static List<FieldError> AnchorErrors(string bundle)
    {
        FieldPath path = Spec.Child("trustBundle");
        if (bundle.Length > BundleBytesMax)
        {
            return [FieldError.TooLong(path, BundleBytesMax)];
        }

        (int Index, PemBlock Item)[] blocks = [.. PemBlock.AllOf(bundle).Index()];
        List<string> faults = [.. blocks.Select(static b => FaultOf(b.Item) is { } fault ? $"entry {b.Index} {fault}" : null)
            .OfType<string>()];
        if (faults.Count == 0)
        {
            faults.AddRange(blocks.Length == 0 ? ["at least one trust anchor must be provided"]
                : blocks.GroupBy(static b => Convert.ToBase64String(b.Item.Bytes), static b => b.Index).Where(static g => g.Count() > 1)
                    .Select(static g => $"duplicate trust anchor (indices [{string.Join(' ', g)}])"));
        }

        return [.. faults.Select(f => FieldError.Invalid(path, "<value omitted>", f))];
    }

    private static string? FaultOf(PemBlock block)
    {
        if (!block.IsCertificate || block.HasHeaders)
        {
            return block.IsCertificate ? "has PEM block headers" : $"has bad block type: {block.Label}";
        }

        using X509Certificate2? certificate = block.ToCertificate();
        try
        {
            return certificate is null ? "does not parse as X.509"
                : certificate.Extensions.OfType<X509BasicConstraintsExtension>().Any(static e => e.CertificateAuthority) ? null
                : "does not have the CA bit set";
        }
        catch (CryptographicException)
        {
            return "has invalid basic constraints";
        }
    }
}
