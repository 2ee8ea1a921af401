using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.Traffic.Gateways;

/// <summary>Reads the certificate, its intermediates and the key of a TLS Secret.</summary>
internal static class SecretCertificate
{
    /// <returns>Null if the Secret is invalid. Keep the result: TLS sessions resume only with the same context.</returns>
    public static SslStreamCertificateContext? Parse(KubeObject secret)
    {
        try
        {
            string pem = Text(secret, "tls.crt");
            X509Certificate2Collection chain = [];
            chain.ImportFromPem(pem);

            // Offline, because a tenant's certificate could name any URL for its issuer or for OCSP.
            return SslStreamCertificateContext.Create(TlsCertificate.FromPem(pem, Text(secret, "tls.key")), chain, offline: true);
        }
        catch (Exception e) when (e is CryptographicException or ArgumentException or FormatException)
        {
            return null; // Hosts of an invalid Secret get the default certificate; other hosts are unaffected.
        }
    }

    private static string Text(KubeObject secret, string key) =>
        Encoding.ASCII.GetString(Convert.FromBase64String(secret.Root.Get("data").Text(key)));
}
