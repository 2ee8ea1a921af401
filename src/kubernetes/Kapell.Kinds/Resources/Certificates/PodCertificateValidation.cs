using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json.Nodes;
using Kapell.Kinds.Pods;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Certificates;

/// <summary>Validates PodCertificateRequests and the certificates that signers write into their status.</summary>
/// <remarks>Kubernetes: pkg/apis/certificates/validation ValidatePodCertificateRequestCreate, ...StatusUpdate</remarks>
internal static class PodCertificateValidation
{
    private const string Issued = "Issued";
    private const string Inconsistent = "must be present and consistent with the issued certificate";
    private const int UidMax = 128;
    private const int ChainBytesMax = 100 * 1024;
    private const long SecondsMin = 60 * 60, KubernetesSecondsMax = 24 * SecondsMin, SecondsMax = 91 * KubernetesSecondsMax;
    private static readonly TimeSpan ClockSkewMax = TimeSpan.FromMinutes(5), RefreshMargin = TimeSpan.FromMinutes(10);
    private static readonly FieldPath Spec = FieldPath.New("spec"), StatusPath = FieldPath.New("status");
    private static readonly FieldPath Chain = StatusPath.Child("certificateChain");
    private static readonly string[] FinalTypes = [Issued, "Denied", "Failed"];
    private static readonly string[] IssuedFields = ["certificateChain", "notBefore", "beginRefreshAt", "notAfter"];

    public static List<FieldError> Create(JsonObject o)
    {
        List<FieldError> errors = [];
        JsonObject? spec = o.Object("spec");
        SignerNames.Validate(errors, Spec.Child("signerName"), spec.Text("signerName"));
        JsonObject annotations = spec.Object("unverifiedUserAnnotations") ?? [];
        FieldPath annotationsPath = Spec.Child("unverifiedUserAnnotations");
        errors.AddRange(ObjectMetaValidation.ValidateAnnotations(annotations, annotationsPath));
        errors.AddRange(annotations.Where(static a => !a.Key.Contains('/', StringComparison.Ordinal))
            .Select(a => FieldError.Invalid(annotationsPath, a.Key, "must be a domain-prefixed key (such as \"acme.io/foo\")")));
        foreach (string owner in (string[])["pod", "serviceAccount", "node"])
        {
            string name = spec.Text(owner + "Name"), uid = spec.Text(owner + "UID");
            Validating.Messages(errors, Spec.Child(owner + "Name"), name, Names.IsDns1123Subdomain(name));
            if (uid.Length is 0 or > UidMax)
            {
                FieldPath path = Spec.Child(owner + "UID");
                errors.Add(uid.Length == 0 ? FieldError.Invalid(path, uid, "must not be empty") : FieldError.TooLong(path, UidMax));
            }
        }

        bool builtIn = ("." + spec.Text("signerName").Split('/')[0]).EndsWith(".kubernetes.io", StringComparison.Ordinal);
        long seconds = spec.Long("maxExpirationSeconds"), most = builtIn ? KubernetesSecondsMax : SecondsMax;
        if (seconds < SecondsMin || seconds > most)
        {
            errors.Add(FieldError.Invalid(Spec.Child("maxExpirationSeconds"), seconds, $"must be in the range [{SecondsMin}, {most}]"));
        }

        return StubRequest.ErrorOf(spec.Text("stubPKCS10Request")) is { } error ? [.. errors, error] : errors;
    }

    public static List<FieldError> Status(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = [.. FinalConditionErrors(updated), .. ConditionValidation.OfStatus(updated)];
        if (errors.Count > 0)
        {
            return errors;
        }

        JsonObject status = updated.Object("status") ?? [];
        string? fault = status.SameAs(old.Object("status") ?? []) ? null
            : StateOf(old).Length > 0 ? "immutable after PodCertificateRequest is issued, denied, or failed"
            : StateOf(updated).Length == 0 ? "status is immutable unless transitioning to \"Issued\", \"Denied\", or \"Failed\""
            : StateOf(updated) != Issued && IssuedFields.Any(f => status.Text(f).Length > 0)
                ? "non-condition status fields must be empty when denying or failing the PodCertificateRequest"
            : null;
        return fault is not null ? [FieldError.InvalidWithoutValue(StatusPath, fault)]
            : IsBeingIssued(updated, old) ? ChainErrors(status, old.Object("spec")) : [];
    }

    /// <summary>Returns an error if the notBefore of a newly issued certificate is five minutes or more from the server's time.</summary>
    public static FieldError? ClockError(JsonObject updated, JsonObject old, DateTimeOffset now) =>
        IsBeingIssued(updated, old) && KubeTime.TryParse(updated.Object("status").Text("notBefore"), out DateTimeOffset start)
            && (start - now).Duration() >= ClockSkewMax
            ? TimeError(updated.Object("status"), "notBefore", "must be set to within 5 minutes of kube-apiserver's current time") : null;

    private static bool IsBeingIssued(JsonObject updated, JsonObject old) => StateOf(old).Length == 0 && StateOf(updated) == Issued;

    private static string StateOf(JsonObject request) =>
        request.Object("status").Items("conditions").Select(static c => c.Text("type")).FirstOrDefault(FinalTypes.Contains, "");

    private static IEnumerable<FieldError> FinalConditionErrors(JsonObject request)
    {
        int known = 0;
        foreach ((int i, JsonObject condition) in request.Object("status").Items("conditions").Index())
        {
            FieldPath path = StatusPath.Child("conditions", $"[{i}]"); // Upstream prints a dot before the index here.
            string type = condition.Text("type");
            if (!FinalTypes.Contains(type))
            {
                yield return FieldError.NotSupported(path.Child("type"), type, FinalTypes);
                continue;
            }

            if (++known > 1)
            {
                yield return FieldError.Invalid(path.Child("type"), type,
                    "There may be at most one condition with type \"Issued\", \"Denied\", or \"Failed\"");
            }

            if (condition.Text("status") != "True")
            {
                yield return FieldError.NotSupported(path.Child("status"), condition.Text("status"), ["True"]);
            }
        }
    }

    private static List<FieldError> ChainErrors(JsonObject status, JsonObject? spec)
    {
        string chain = status.Text("certificateChain");
        if (chain.Length > ChainBytesMax)
        {
            return [FieldError.TooLong(Chain, ChainBytesMax)];
        }

        PemBlock[] blocks = [.. PemBlock.AllOf(chain)];
        using X509Certificate2? leaf = blocks.FirstOrDefault()?.ToCertificate();
        string[]? names = leaf is null ? null : DnsNamesOf(leaf);
        string? fault = blocks.Length == 0 ? "issued certificate chain must contain at least one certificate"
            : blocks.Any(static b => !b.IsCertificate) ? "issued certificate chain must consist entirely of CERTIFICATE PEM blocks"
            : names is null ? "leaf certificate does not parse as valid X.509"
            : !StubRequest.HasKeyOf(spec.Text("stubPKCS10Request"), leaf!) ? "leaf certificate was not issued to the requested public key"
            : !blocks.Skip(1).All(Parses) ? "intermediate certificate does not parse as valid X.509"
            : null;
        return fault is not null ? [FieldError.Invalid(Chain, chain, fault)]
            : [.. names!.SelectMany(NameErrors), .. TimeErrors(status, leaf!, spec.Long("maxExpirationSeconds"))];
    }

    private static bool Parses(PemBlock block)
    {
        using X509Certificate2? certificate = block.ToCertificate();
        return certificate is not null;
    }

    /// <returns>Null if the subjectAltName extension is malformed.</returns>
    private static string[]? DnsNamesOf(X509Certificate2 leaf)
    {
        try
        {
            return [.. leaf.Extensions.OfType<X509SubjectAlternativeNameExtension>().SelectMany(static e => e.EnumerateDnsNames())];
        }
        catch (CryptographicException)
        {
            return null;
        }
    }

    private static FieldError[] NameErrors(string name) =>
        name.Length == 0 ? [FieldError.Invalid(Chain, name, "leaf certificate should not contain empty DNSName")]
        : name.Contains("..", StringComparison.Ordinal)
            ? [FieldError.Invalid(Chain, name, "leaf certificate's DNSName should not contain '..'")]
        : name[0] == '.' || name[^1] == '.'
            ? [FieldError.Invalid(Chain, name, "leaf certificate's DNSName should not start or end with '.'")]
        : [];

    private static List<FieldError> TimeErrors(JsonObject status, X509Certificate2 leaf, long secondsMax)
    {
        List<FieldError> missing = [];
        DateTimeOffset Read(string field, string detail)
        {
            if (!KubeTime.TryParse(status.Text(field), out DateTimeOffset time))
            {
                missing.Add(FieldError.Required(StatusPath.Child(field), detail));
            }

            return time;
        }

        DateTimeOffset start = Read("notBefore", Inconsistent), end = Read("notAfter", Inconsistent);
        DateTimeOffset refresh = Read("beginRefreshAt", "must be present and in the range [notbefore+10min, notafter-10min]");
        TimeSpan lifetime = end - start;
        return missing.Count > 0 ? missing
            : start.UtcDateTime != leaf.NotBefore.ToUniversalTime()
                ? [TimeError(status, "notBefore", "must be set to the NotBefore time encoded in the leaf certificate")]
            : end.UtcDateTime != leaf.NotAfter.ToUniversalTime()
                ? [TimeError(status, "notAfter", "must be set to the NotAfter time encoded in the leaf certificate")]
            : lifetime.TotalSeconds < SecondsMin ? [LifetimeError(lifetime, ">= 1 hour")]
            : lifetime.TotalSeconds > secondsMax ? [LifetimeError(lifetime, $"<= spec.maxExpirationSeconds ({secondsMax})")]
            : refresh - start < RefreshMargin ? [TimeError(status, "beginRefreshAt", "must be at least 10 minutes after status.notBefore")]
            : end - refresh < RefreshMargin ? [TimeError(status, "beginRefreshAt", "must be at least 10 minutes before status.notAfter")]
            : [];
    }

    private static FieldError TimeError(JsonObject? status, string field, string detail) =>
        FieldError.Invalid(StatusPath.Child(field), status.Text(field), detail);

    private static FieldError LifetimeError(TimeSpan lifetime, string limit) =>
        FieldError.Invalid(Chain, $"{(long)lifetime.TotalSeconds}s", "leaf certificate lifetime must be " + limit);
}
