namespace Kapell.Component.Pki;

/// <summary>The subject, usage and alternative names of a certificate to issue.</summary>
/// <param name="CommonName">The user name for clients.</param>
/// <param name="Groups">The groups for clients.</param>
/// <param name="AlternativeNames">DNS names and addresses a server answers to; empty for pure clients.</param>
internal sealed record CertificateRequestFacts(string CommonName, IReadOnlyList<string> Groups, CertificateUse Use,
    IReadOnlyList<string> AlternativeNames);
