using System.Globalization;
using System.Security.Cryptography.X509Certificates;
using Kapell.Base;

namespace Kapell.Client.Certificates;

/// <summary>
/// Verifies client certificates against a server's trusted CAs. The check is separate from the TLS handshake, which succeeds either way:
/// the server's authenticators decide what an invalid certificate means.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class ClientCertificateCheck(X509Certificate2Collection authorities, TimeProvider time)
{
    /// <summary>Returns null if the certificate is valid, otherwise the reason why not, with its subject, issuer and expiry date.</summary>
    /// <param name="sent">The chain that the client sent, which supplies the intermediate CAs.</param>
    public string? FaultOf(X509Certificate2 certificate, X509Chain? sent) => DateFaultOf(certificate) ?? ChainFaultOf(certificate, sent);

    /// <summary>
    /// Checks all but the validity period, so that the result holds for a whole connection, also if the clock is corrected meanwhile. Each
    /// request then needs <see cref="DateFaultOf"/>.
    /// </summary>
    public string? ChainFaultOf(X509Certificate2 certificate, X509Chain? sent)
    {
        DateTimeOffset now = time.GetUtcNow();
        DateTime whileValid = now < certificate.NotBefore ? certificate.NotBefore : now.LocalDateTime;
        whileValid = now > certificate.NotAfter ? certificate.NotAfter.AddSeconds(-1) : whileValid;
        X509ChainStatusFlags flags = new TrustAnchors(authorities).Verify(certificate,
            [.. sent?.ChainElements.Select(static e => e.Certificate) ?? [], .. sent?.ChainPolicy.ExtraStore ?? []],
            TrustAnchors.ClientUsage, whileValid);
        if (flags == X509ChainStatusFlags.NoError)
        {
            return null;
        }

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
