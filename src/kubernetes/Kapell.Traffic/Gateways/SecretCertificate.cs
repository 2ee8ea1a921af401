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
    /// <summary>A larger key would let any visitor's handshake stall all sites.</summary>
    private const int RsaBitsMax = 8192;

    /// <returns>Null if the Secret is invalid. Keep the result: TLS sessions resume only with the same context.</returns>
    public static SslStreamCertificateContext? Parse(KubeObject secret)
    {
        try
        {
            string pem = Text(secret, "tls.crt");
            X509Certificate2Collection chain = [];
            chain.ImportFromPem(pem);
            using RSA? rsa = chain.FirstOrDefault()?.GetRSAPublicKey();
            if (rsa?.KeySize > RsaBitsMax)
            {
                return null;
            }

            // Offline, because a tenant's certificate could name any URL for its issuer or for OCSP.
            return SslStreamCertificateContext.Create(TlsCertificate.FromPem(pem, Text(secret, "tls.key")), chain, offline: true);
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            return null; // Hosts of an invalid Secret get the default certificate; other hosts are unaffected.
        }
    }

    private static string Text(KubeObject secret, string key) =>
        Encoding.ASCII.GetString(GoBase64.Decode(secret.Root.Get("data").Text(key)));
}
