using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Core.Certificates;
using Kapell.Kinds.Pods;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Certificates;

/// <summary>Validates CertificateSigningRequests and the changes that each subresource may make.</summary>
/// <remarks>Kubernetes: pkg/apis/certificates/validation</remarks>
internal static class SigningRequestValidation
{
    private const int SecondsMin = 600;

    private static readonly FieldPath Spec = FieldPath.New("spec");
    private static readonly FieldPath Conditions = FieldPath.New("status", "conditions");

    private static readonly string[] Usages =
    [
        "any", "cert sign", "client auth", "code signing", "content commitment", "crl sign", "data encipherment", "decipher only",
        "digital signature",
        "email protection", "encipher only", "ipsec end system", "ipsec tunnel", "ipsec user", "key agreement", "key encipherment",
        "microsoft sgc",
        "netscape sgc", "ocsp signing", "s/mime", "server auth", "signing", "timestamping",
    ];

    public static List<FieldError> Whole(JsonObject request)
    {
        List<FieldError> errors = [];
        JsonObject? spec = request.Object("spec");
        if (!SigningRequest.TryRead(Decoded(spec.Text("request")), out _, out string fault))
        {
            errors.Add(FieldError.Invalid(Spec.Child("request"), spec.Text("request"), fault));
        }

        Used(errors, spec);
        SignerNames.Validate(errors, Spec.Child("signerName"), spec.Text("signerName"));
        if (spec.Text("signerName") == Signers.LegacyUnknown)
        {
            errors.Add(FieldError.Invalid(Spec.Child("signerName"), Signers.LegacyUnknown,
                "the legacy signerName is not allowed via this API version"));
        }

        if (spec.LongOrNull("expirationSeconds") is < SecondsMin and var seconds)
        {
            errors.Add(FieldError.Invalid(Spec.Child("expirationSeconds"), seconds,
                "may not specify a duration less than 600 seconds (10 minutes)"));
        }

        States(errors, request);
        string certificate = request.Object("status").Text("certificate");
        if (certificate.Length > 0 && CertificateFault(Decoded(certificate)) is { } wrong)
        {
            errors.Add(FieldError.Invalid(FieldPath.New("status", "certificate"), "<certificate data>", wrong));
        }

        return errors;
    }

    public static List<FieldError> Update(JsonObject updated, JsonObject old) => Changes(updated, old, mayApprove: false, maySign: false);

    public static List<FieldError> Approval(JsonObject updated, JsonObject old) =>
        [.. Whole(updated), .. Changes(updated, old, mayApprove: true, maySign: false)];

    public static List<FieldError> Status(JsonObject updated, JsonObject old) =>
        [.. Whole(updated), .. Changes(updated, old, mayApprove: false, maySign: true)];

    private static List<FieldError> Changes(JsonObject updated, JsonObject old, bool mayApprove, bool maySign)
    {
        List<FieldError> errors = [];
        foreach (string type in (string[])["Approved", "Denied", "Failed"])
        {
            JsonArray before = Of(old, type), now = Of(updated, type);
            if (now.Count < before.Count)
            {
                errors.Add(FieldError.Forbidden(Conditions, $"updates may not remove a condition of type \"{type}\""));
            }
            else if (!mayApprove && type != "Failed" && !now.SameAs(before))
            {
                errors.Add(FieldError.Forbidden(Conditions,
                    $"updates may not {(now.Count > before.Count ? "add" : "modify")} a condition of type \"{type}\""));
            }
        }

        string certificate = old.Object("status").Text("certificate");
        if (updated.Object("status").Text("certificate") != certificate && (!maySign || certificate.Length > 0))
        {
            errors.Add(FieldError.Forbidden(
                FieldPath.New("status", "certificate"),
                maySign ? "updates may not modify existing certificate content" : "updates may not set certificate content"));
        }

        return errors;
    }

    private static JsonArray Of(JsonObject request, string type) =>
        new([.. request.Object("status").Items("conditions").Where(c => c.Text("type") == type).Select(c => c.DeepClone())]);

    private static void Used(List<FieldError> errors, JsonObject? spec)
    {
        string[] usages = [.. spec.Texts("usages")];
        if (usages.Length == 0)
        {
            errors.Add(FieldError.Required(Spec.Child("usages"), "usages must be provided"));
        }

        for (int i = 0; i < usages.Length; i++)
        {
            FieldPath path = Spec.Child("usages").Index(i);
            Validating.OneOf(errors, path, usages[i], Usages);
            if (Array.IndexOf(usages, usages[i]) < i)
            {
                errors.Add(FieldError.Duplicate(path, usages[i]));
            }
        }
    }

    private static void States(List<FieldError> errors, JsonObject request)
    {
        HashSet<string> seen = [];
        int i = 0;
        foreach (JsonObject condition in request.Object("status").Items("conditions"))
        {
            FieldPath path = Conditions.Index(i++);
            string type = condition.Text("type");
            Validating.RequiredText(errors, path, condition, "type");
            if (condition.Text("status").Length == 0)
            {
                errors.Add(FieldError.Required(path.Child("status"), ""));
            }
            else if (type is "Approved" or "Denied" or "Failed")
            {
                Validating.OneOf(errors, path.Child("status"), condition.Text("status"), "True");
            }
            else
            {
                Validating.OneOf(errors, path.Child("status"), condition.Text("status"), "True", "False", "Unknown");
            }

            if ((type == "Approved" && seen.Contains("Denied")) || (type == "Denied" && seen.Contains("Approved")))
            {
                errors.Add(FieldError.Invalid(path.Child("type"), type, "Approved and Denied conditions are mutually exclusive"));
            }

            if (!seen.Add(type))
            {
                errors.Add(FieldError.Duplicate(path, type));
            }
        }
    }

    private static string? CertificateFault(string pem)
    {
        int blocks = 0;
        ReadOnlySpan<char> rest = pem;
        while (PemEncoding.TryFind(rest, out PemFields fields))
        {
            if (!rest[fields.Label].SequenceEqual("CERTIFICATE"))
            {
                return $"only CERTIFICATE PEM blocks are allowed, found \"{rest[fields.Label]}\"";
            }

            try
            {
                using X509Certificate2 certificate = X509CertificateLoader.LoadCertificate(
                    GoBase64.Decode(rest[fields.Base64Data].ToString()));
            }
            catch (CryptographicException e)
            {
                return e.Message;
            }

            blocks++;
            rest = rest[fields.Location.End..];
        }

        return blocks == 0 ? "must contain at least one CERTIFICATE PEM block" : null;
    }

    private static string Decoded(string base64)
    {
        byte[] bytes = new byte[base64.Length];
        return GoBase64.TryDecode(base64, bytes, out int length) ? Encoding.ASCII.GetString(bytes, 0, length) : "";
    }
}
