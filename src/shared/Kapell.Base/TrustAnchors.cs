using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace Kapell.Base;

/// <summary>
/// Verifies certificates against a CA bundle as Go's crypto/x509 does: a chain may end at any certificate of the bundle, also at an
/// intermediate or at the peer's own. .NET alone accepts only a self-signed root.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class TrustAnchors(X509Certificate2Collection anchors)
{
    /// <summary>The extended key usage of TLS servers.</summary>
    public const string ServerUsage = "1.3.6.1.5.5.7.3.1";

    /// <summary>The extended key usage of TLS clients.</summary>
    public const string ClientUsage = "1.3.6.1.5.5.7.3.2";

    private const X509ChainStatusFlags Unanchored = X509ChainStatusFlags.UntrustedRoot | X509ChainStatusFlags.PartialChain;

    /// <summary>Gives the time at which <see cref="Configure"/> judges a chain that the system refuses; null takes the system's.</summary>
    public Func<DateTimeOffset>? Clock { get; init; }

    /// <summary>Reads a bundle from PEM text.</summary>
    /// <exception cref="CryptographicException">A certificate is malformed.</exception>
    public static TrustAnchors FromPem(string pem)
    {
        X509Certificate2Collection all = [];
        all.ImportFromPem(pem);
        return new TrustAnchors(all);
    }

    /// <summary>Reads a bundle from a PEM file.</summary>
    public static TrustAnchors FromPemFile(string file)
    {
        X509Certificate2Collection all = [];
        all.ImportFromPemFile(file);
        return new TrustAnchors(all);
    }

    /// <summary>Makes a TLS client trust this bundle only, and returns the same options.</summary>
    /// <param name="serverName">The name that the certificate must have in place of the host's; empty for the host's.</param>
    public SslClientAuthenticationOptions Configure(SslClientAuthenticationOptions tls, string serverName = "")
    {
        tls.CertificateChainPolicy = Policy();
        tls.RemoteCertificateValidationCallback = (sender, shown, chain, errors) =>
        {
            if (shown is not X509Certificate2 certificate)
            {
                return false;
            }

            // The caller finds this message in the innermost exception; a false result would lose the reason.
            string? fault = !errors.HasFlag(SslPolicyErrors.RemoteCertificateChainErrors) ? null
                : Describe(Verify(certificate, chain?.ChainPolicy.ExtraStore, ServerUsage, Clock?.Invoke().UtcDateTime));
            if (serverName.Length > 0 ? !certificate.MatchesHostname(serverName)
                : errors.HasFlag(SslPolicyErrors.RemoteCertificateNameMismatch))
            {
                fault ??= $"certificate is not valid for {(serverName.Length > 0 ? serverName : (sender as SslStream)?.TargetHostName)}";
            }

            return fault is null ? true : throw new AuthenticationException("x509: " + fault);
        };
        return tls;
    }

    /// <summary>Returns the faults of the chain from a certificate to the first anchor: NoError if it is trusted.</summary>
    /// <param name="sent">The intermediate CAs that the peer sent.</param>
    /// <param name="usage">The extended key usage that the chain must allow; empty for any.</param>
    /// <param name="at">The time at which the chain must be valid; by default the system's.</param>
    public X509ChainStatusFlags Verify(X509Certificate2 certificate, X509Certificate2Collection? sent, string usage, DateTime? at = null)
    {
        using X509Chain chain = new() { ChainPolicy = Policy() };
        chain.ChainPolicy.ExtraStore.AddRange(anchors);
        chain.ChainPolicy.ExtraStore.AddRange(sent ?? []);
        if (usage.Length > 0)
        {
            chain.ChainPolicy.ApplicationPolicy.Add(new Oid(usage));
        }

        if (at is { } time)
        {
            chain.ChainPolicy.VerificationTime = time;
        }

        if (chain.Build(certificate))
        {
            return X509ChainStatusFlags.NoError;
        }

        X509ChainStatusFlags faults = X509ChainStatusFlags.NoError;
        foreach (X509ChainElement link in chain.ChainElements)
        {
            faults |= link.ChainElementStatus.Aggregate(faults, static (all, s) => all | s.Status);
            if (anchors.Any(a => a.RawDataMemory.Span.SequenceEqual(link.Certificate.RawDataMemory.Span)))
            {
                // OpenSSL does not check the dates at the top of a partial chain.
                DateTime now = chain.ChainPolicy.VerificationTime.ToUniversalTime();
                bool isCurrent = link.Certificate.NotBefore.ToUniversalTime() <= now && now <= link.Certificate.NotAfter.ToUniversalTime();
                return (faults & ~Unanchored) | (isCurrent ? X509ChainStatusFlags.NoError : X509ChainStatusFlags.NotTimeValid);
            }
        }

        return faults | X509ChainStatusFlags.UntrustedRoot;
    }

    private static string? Describe(X509ChainStatusFlags faults) => faults == X509ChainStatusFlags.NoError ? null
        : (faults & (Unanchored | X509ChainStatusFlags.NotSignatureValid)) != 0 ? "certificate signed by unknown authority"
        : faults.HasFlag(X509ChainStatusFlags.NotTimeValid) ? "certificate has expired or is not yet valid"
        : faults.HasFlag(X509ChainStatusFlags.NotValidForUsage) ? "certificate specifies an incompatible key usage"
        : $"certificate is invalid: {faults}";

    private X509ChainPolicy Policy()
    {
        X509ChainPolicy policy = new()
        {
            TrustMode = X509ChainTrustMode.CustomRootTrust,
            RevocationMode = X509RevocationMode.NoCheck,
            DisableCertificateDownloads = true,
        };
        policy.CustomTrustStore.AddRange(anchors);
        return policy;
    }
}
