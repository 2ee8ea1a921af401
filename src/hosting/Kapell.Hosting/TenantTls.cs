using System.Net;
using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.Component.Pki;
using Kapell.Hosting.Decisions;

namespace Kapell.Hosting;

/// <summary>A port of a control plane's pod that asks for the manager's token.</summary>
/// <param name="UsesTls">See <see cref="PodTls.IsOn"/>.</param>
internal sealed record PodPort(IPAddress Address, int Port, bool UsesTls = true)
{
    public IPEndPoint EndPoint => new(Address, Port);
}

/// <summary>
/// TLS for a <see cref="PodPort"/>. The pod's key is derived from the token and pinned, so the token goes only to a server that knows it.
/// The cluster's CA would not do: its administrators get certificates from it.
/// </summary>
internal static class TenantTls
{
    /// <summary>The first byte of a TLS connection. The ports also serve managers of earlier releases, which send text.</summary>
    public const byte HandshakeRecord = 22;

    public static SslServerAuthenticationOptions OfServer(string token)
    {
        using ECDsa key = KeyOf(token);
        X509Certificate2 certificate = new CertificateRequest("CN=kapell-tenant", key, HashAlgorithmName.SHA256)
            .CreateSelfSigned(DateTimeOffset.UnixEpoch, DateTimeOffset.UnixEpoch.AddYears(1000));
        return new() { ServerCertificateContext = SslStreamCertificateContext.Create(certificate, null, offline: true) };
    }

    public static SslClientAuthenticationOptions OfClient(string token) => new()
    {
        TargetHost = "",
        AllowTlsResume = false,

        // The chain does not count, and building it must not fetch the URLs in a pod's certificate.
        CertificateChainPolicy = new X509ChainPolicy
        {
            TrustMode = X509ChainTrustMode.CustomRootTrust,
            RevocationMode = X509RevocationMode.NoCheck,
            DisableCertificateDownloads = true,
        },
        RemoteCertificateValidationCallback = (_, certificate, _, _) =>
        {
            using ECDsa key = KeyOf(token);
            return certificate is X509Certificate2 shown && CertificateAuthority.HasKey(shown, key);
        },
    };

    private static ECDsa KeyOf(string token)
    {
        byte[] scalar = HMACSHA256.HashData(Encoding.UTF8.GetBytes(token), "tls"u8);
        scalar[0] &= 0x7f; // below the curve's order
        return ECDsa.Create(new ECParameters { Curve = ECCurve.NamedCurves.nistP256, D = scalar });
    }
}
