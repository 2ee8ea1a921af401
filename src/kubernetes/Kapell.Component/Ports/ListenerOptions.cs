namespace Kapell.Component.Ports;

/// <summary>The settings of an HTTPS port, read from <see cref="ListenerFlags"/>.</summary>
public sealed record ListenerOptions
{
    /// <summary>The default limit of concurrent streams per HTTP/2 connection.</summary>
    public const int UsualStreamsMax = 1000;

    /// <summary>Certificates for server names (SNI), beside the default one.</summary>
    public IReadOnlyList<NamedCertificate> Named { get; init; } = [];

    /// <summary>True if HTTP/2 is offered in addition to HTTP/1.1.</summary>
    public bool Http2 { get; init; } = true;

    /// <summary>The limit of concurrent streams per HTTP/2 connection.</summary>
    public int StreamsMax { get; init; } = UsualStreamsMax;

    /// <summary>True if the socket is opened with SO_REUSEPORT.</summary>
    public bool SharesPort { get; init; }
}

/// <summary>One value of <c>--tls-sni-cert-key</c>.</summary>
/// <param name="Names">Host names, <c>*.domain</c> or IP addresses; empty for the names in the certificate.</param>
public sealed record NamedCertificate(string CertFile, string KeyFile, IReadOnlyList<string> Names);
