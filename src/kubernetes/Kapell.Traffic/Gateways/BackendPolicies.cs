using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Traffic.Gateways;

/// <summary>A BackendTLSPolicy.</summary>
/// <param name="Refusal">The reason why the policy is not accepted. Requests to its targets fail then.</param>
internal sealed record BackendPolicy(KubeObject Object, BackendTls Tls, Fault? Refusal, Fault? Unresolved)
{
    /// <summary>The routes that lead to one of the policy's targets.</summary>
    public HashSet<Route> Routes { get; } = [];
}

/// <summary>Finds the BackendTLSPolicy of a Service's port. A policy for the port wins over one for the Service, then the oldest.</summary>
internal sealed class BackendPolicies
{
    private const string InvalidReference = "InvalidCACertificateRef";
    private readonly ILookup<(ObjectKey Service, string Port), BackendPolicy> _byTarget;

    public BackendPolicies(GatewayInput input)
    {
        All = [.. input["BackendTLSPolicy"].Select(p => Read(p, input))];
        _byTarget = All.SelectMany(static p => TargetsOf(p).Select(target => (target, p))).ToLookup(static t => t.target, static t => t.p);
    }

    public IReadOnlyList<BackendPolicy> All { get; }

    /// <summary>Returns the policy that applies, or null, and notes the route in all policies for that port.</summary>
    public BackendPolicy? For(KubeObject service, string port, Route route)
    {
        BackendPolicy[] found = [.. _byTarget[(service.Key, port)], .. _byTarget[(service.Key, "")]];
        Array.ForEach(found, p => p.Routes.Add(route));
        return found.FirstOrDefault();
    }

    public Condition[] ConditionsOf(BackendPolicy policy) =>
    [
        Condition.Of("Accepted", TargetsOf(policy).Select(t => _byTarget[t].First().Object).FirstOrDefault(p => p != policy.Object)
            is { } older ? new("Conflicted", $"the older policy {older.Name} has the same target") : policy.Refusal),
        Condition.Of("ResolvedRefs", policy.Unresolved),
    ];

    private static IEnumerable<(ObjectKey, string)> TargetsOf(BackendPolicy policy) => policy.Object.Spec.Items("targetRefs")
        .Where(static t => (t.Text("group"), t.Text("kind")) == ("", "Service"))
        .Select(t => (new ObjectKey(policy.Object.Namespace, t.Text("name")), t.Text("sectionName")));

    private static BackendPolicy Read(KubeObject policy, GatewayInput input)
    {
        JsonElement validation = policy.Spec.Get("validation");
        Fault? unresolved = null;
        string authorities = "";
        foreach (JsonElement reference in validation.Items("caCertificateRefs"))
        {
            (KubeObject? map, Fault? fault) = input.Follow(policy, reference, "ConfigMap", "InvalidKind", InvalidReference);
            string pem = map?.Root.Get("data").Text("ca.crt") ?? "";
            bool isValid = HasCertificate(pem);
            authorities += isValid ? pem + "\n" : "";
            unresolved ??= isValid ? null : fault ?? new(InvalidReference, $"the ConfigMap {map?.Key} has no certificate in ca.crt");
        }

        bool trustsSystem = validation.Text("wellKnownCACertificates") == "System" && !validation.Items("caCertificateRefs").Any();
        Fault? unsupported = policy.Spec.TextMap("options").Count > 0 ? Fault.Unsupported("the field options")
            : Fault.OfFields(validation, "caCertificateRefs", "wellKnownCACertificates", "hostname", "subjectAltNames");
        string names = string.Join('\n', validation.Items("subjectAltNames").Select(static n => n.Text("hostname") + n.Text("uri")));
        return new(policy, new BackendTls(validation.Text("hostname"), authorities, names),
            unsupported is not null ? unsupported with { Reason = "Invalid" } : authorities.Length > 0 || trustsSystem ? null
            : new("NoValidCACertificate", unresolved?.Message ?? "the policy names no certificate authority"), unresolved);
    }

    private static bool HasCertificate(string pem)
    {
        try
        {
            X509Certificate2Collection all = [];
            all.ImportFromPem(pem);
            return all.Count > 0;
        }
        catch (CryptographicException)
        {
            return false;
        }
    }
}
