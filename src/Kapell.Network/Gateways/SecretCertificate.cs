using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.Network.Gateways;

/// <summary>Reads the certificate and key of a TLS Secret.</summary>
internal static class SecretCertificate
{
    /// <returns>Null if the Secret is invalid.</returns>
    public static X509Certificate2? Parse(KubeObject secret)
    {
        try
        {
            return TlsCertificate.FromPem(Text(secret, "tls.crt"), Text(secret, "tls.key"));
        }
        catch (Exception e) when (e is CryptographicException or ArgumentException or FormatException)
        {
            return null; // Hosts of an invalid Secret get the default certificate; other hosts are unaffected.
        }
    }

    private static string Text(KubeObject secret, string key) =>
        Encoding.ASCII.GetString(Convert.FromBase64String(secret.Root.Get("data").Text(key)));
}
