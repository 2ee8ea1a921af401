using System.Net.Security;
using System.Security.Cryptography.X509Certificates;

namespace Kapell.Transport.Probing;

/// <summary>The TLS options of a probe. It fetches no URL that a certificate names, and checks the certificate each time.</summary>
internal static class ProbeTls
{
    /// <param name="verifies">True trusts the system's CAs; false takes any certificate.</param>
    public static SslClientAuthenticationOptions For(string serverName, bool verifies) => new()
    {
        TargetHost = serverName,
        AllowTlsResume = false,
        RemoteCertificateValidationCallback = verifies ? null : static (_, shown, _, _) => shown is not null,
        CertificateChainPolicy = new X509ChainPolicy
        {
            DisableCertificateDownloads = true,
            RevocationMode = X509RevocationMode.NoCheck,
            TrustMode = verifies ? X509ChainTrustMode.System : X509ChainTrustMode.CustomRootTrust,
        },
    };
}
