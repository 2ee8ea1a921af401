namespace Kapell.Transport.Tls;

/// <summary>The TLS configuration of a listener: its certificate and key, and the CAs trusted for client certificates.</summary>
internal sealed record ServerTls(string CertFile, string KeyFile, bool ClientCertAuth, string TrustedCaFile)
{
    /// <summary>The path of the certificate revocation list; empty for none.</summary>
    public string CrlFile { get; init; } = "";

    /// <summary>The client certificate for outgoing connections; empty to use the server certificate.</summary>
    public string ClientCertFile { get; init; } = "";

    public string ClientKeyFile { get; init; } = "";

    /// <summary>The common names allowed in a client certificate; empty allows every certificate that a trusted CA signed.</summary>
    public IReadOnlyList<string> AllowedCommonNames { get; init; } = [];

    /// <summary>Host names of which a client certificate must match at least one; empty for no such check.</summary>
    public IReadOnlyList<string> AllowedHostNames { get; init; } = [];

    /// <summary>True for --auto-tls: no CA signed the certificate, so neither side verifies it.</summary>
    public bool IsSelfSigned { get; init; }

    /// <summary>True if a client certificate must match the client's IP address.</summary>
    public bool ChecksCallerAddress { get; init; }

    public TlsRules Rules { get; init; } = TlsRules.Usual;
}
