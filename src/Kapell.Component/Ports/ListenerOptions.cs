namespace Kapell.Component.Ports;

/// <summary>The settings of an HTTPS port, read from <see cref="ListenerFlags"/>.</summary>
public sealed record ListenerOptions
{
    public const int UsualStreamsMax = 1000;

    /// <summary>Certificates for server names (SNI), beside the default one.</summary>
    public IReadOnlyList<NamedCertificate> Named { get; init; } = [];

    public bool Http2 { get; init; } = true;

    /// <summary>Concurrent streams of one HTTP/2 connection.</summary>
    public int StreamsMax { get; init; } = UsualStreamsMax;

    /// <summary>The socket has SO_REUSEPORT.</summary>
    public bool SharesPort { get; init; }
}

/// <summary>One value of <c>--tls-sni-cert-key</c>.</summary>
/// <param name="Names">Host names, <c>*.domain</c> or IP addresses; empty for the names in the certificate.</param>
public sealed record NamedCertificate(string CertFile, string KeyFile, IReadOnlyList<string> Names);
