using System.Globalization;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace Kapell.Client.Certificates;

/// <summary>
/// Verifies client certificates against a server's trusted CAs. The check is separate from the TLS handshake, which succeeds either way:
/// the server's authenticators decide what an invalid certificate means.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class ClientCertificateCheck(X509Certificate2Collection authorities, TimeProvider time)
{
    private const string ClientAuthentication = "1.3.6.1.5.5.7.3.2";

    /// <summary>Returns null if the certificate is valid, otherwise the reason why not, with its subject, issuer and expiry date.</summary>
    /// <param name="sent">The chain that the client sent, which supplies the intermediate CAs.</param>
    public string? FaultOf(X509Certificate2 certificate, X509Chain? sent)
    {
        if (DateFaultOf(certificate) is { } fault)
        {
            return fault;
        }

        using X509Chain chain = new();
        chain.ChainPolicy.TrustMode = X509ChainTrustMode.CustomRootTrust;
        chain.ChainPolicy.CustomTrustStore.AddRange(authorities);
        chain.ChainPolicy.RevocationMode = X509RevocationMode.NoCheck;
        chain.ChainPolicy.DisableCertificateDownloads = true;
        chain.ChainPolicy.VerificationTimeIgnored = false;
        chain.ChainPolicy.VerificationTime = time.GetUtcNow().LocalDateTime;
        chain.ChainPolicy.ApplicationPolicy.Add(new Oid(ClientAuthentication));
        foreach (X509ChainElement element in sent?.ChainElements ?? Enumerable.Empty<X509ChainElement>())
        {
            chain.ChainPolicy.ExtraStore.Add(element.Certificate);
        }

        if (chain.Build(certificate))
        {
            return null;
        }

        X509ChainStatusFlags flags = chain.ChainStatus.Aggregate(X509ChainStatusFlags.NoError, static (all, s) => all | s.Status);
        string why = (flags & (X509ChainStatusFlags.UntrustedRoot | X509ChainStatusFlags.PartialChain)) != 0
            ? "none of the authorities of this server has signed it"
            : (flags & X509ChainStatusFlags.NotValidForUsage) != 0 ? "its extended key usage lacks client authentication"
            : flags.ToString();
        return $"{Describe(certificate)}: {why}";
    }

    /// <summary>Checks only the validity period, which can end while a connection is open. Returns the reason, or null if valid.</summary>
    public string? DateFaultOf(X509Certificate2 certificate)
    {
        DateTimeOffset now = time.GetUtcNow();
        return now > certificate.NotAfter ? $"{Describe(certificate)}: it has expired"
            : now < certificate.NotBefore ? $"{Describe(certificate)}: it is not valid before {Date(certificate.NotBefore)}"
            : null;
    }

    private static string Describe(X509Certificate2 certificate) =>
        $"client certificate \"{certificate.Subject}\", issued by \"{certificate.Issuer}\", valid until {Date(certificate.NotAfter)}";

    private static string Date(DateTime date) => date.ToUniversalTime().ToString("yyyy-MM-dd'T'HH:mm:ss'Z'", CultureInfo.InvariantCulture);
}
