using System.Text;
using System.Text.Json;
using Kapell.Base;
using Kapell.Core.Certificates;
using Kapell.Machinery;

namespace Kapell.Controllers.Certificates;

/// <summary>Reads a CertificateSigningRequest.</summary>
internal static class CertificateView
{
    public static string Signer(this KubeObject csr) => csr.Spec.Text("signerName");

    public static string Certificate(this KubeObject csr) => csr.Status.Text("certificate");

    public static string[] Usages(this KubeObject csr) => [.. csr.Spec.Items("usages").Select(u => u.GetString() ?? "")];

    public static bool HasCondition(this KubeObject csr, string type) => csr.Conditions().Any(c => c.Text("type") == type);

    /// <summary>True if the request is not approved, denied or signed.</summary>
    public static bool IsUndecided(this KubeObject csr) =>
        csr.Certificate().Length == 0 && !csr.HasCondition("Approved") && !csr.HasCondition("Denied");

    public static IEnumerable<JsonElement> Conditions(this KubeObject csr) => csr.Status.Items("conditions");

    /// <summary>Parses spec.request. Returns null if it is invalid, which the API server's validation prevents.</summary>
    public static SigningRequest? Request(this KubeObject csr) =>
        SigningRequest.TryRead(Decoded(csr.Spec.Text("request")), out SigningRequest? request, out _) ? request : null;

    public static string Decoded(string base64)
    {
        byte[] bytes = new byte[base64.Length];
        return GoBase64.TryDecode(base64, bytes, out int length) ? Encoding.ASCII.GetString(bytes, 0, length) : "";
    }
}
