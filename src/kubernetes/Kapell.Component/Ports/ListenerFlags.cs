using Kapell.Base;
using Kapell.Client.Certificates;

namespace Kapell.Component.Ports;

/// <summary>The flags about TLS, HTTP/2 and the socket that the ports of API server, controller manager and scheduler share.</summary>
public sealed class ListenerFlags
{
    private readonly FlagValue<string> _minVersion;
    private readonly FlagValue<IReadOnlyList<string>> _suites, _named;
    private readonly FlagValue<bool> _noHttp2, _sharesPort;
    private readonly FlagValue<int> _streams;

    /// <summary>Registers the flags for TLS, HTTP/2 and the socket.</summary>
    public ListenerFlags(FlagSet flags)
    {
        _minVersion = flags.String("tls-min-version", "", "Minimum TLS version: VersionTLS12 (default) or VersionTLS13.");
        _suites = flags.List("tls-cipher-suites", [], "Cipher suites for TLS 1.2; by default only strong ones.");
        _named = flags.Repeated("tls-sni-cert-key",
            "CERT,KEY or CERT,KEY:NAME,*.DOMAIN: a certificate for clients that ask for one of these names, or of the certificate's own. "
                + "May be repeated; listed names go first, then the order of the flags.");
        _noHttp2 = flags.Bool("disable-http2-serving", false, "Serve only HTTP/1.1.");
        _streams = flags.Int("http2-max-streams-per-connection", 0,
            $"Concurrent requests on one HTTP/2 connection; 0 means {ListenerOptions.UsualStreamsMax}.");
        _sharesPort = flags.Bool("permit-port-sharing", false, "Let other processes listen on the same address and port (SO_REUSEPORT).");
        flags.Refused("tls-curve-preferences", Array.Empty<string>(),
            "the system's TLS library chooses the key exchange; restrict it there (Groups in openssl.cnf)");
        flags.NoEffect("permit-address-sharing", false, "the socket always has SO_REUSEADDR");
    }

    /// <summary>Returns the minimum TLS version and the cipher suites from the parsed flags.</summary>
    /// <exception cref="FlagException">A version or cipher is unknown.</exception>
    public ServerTlsRules Tls() => ServerTlsRules.Parse(_minVersion.Value, _suites.Value);

    /// <summary>Returns the listener's settings from the parsed flags.</summary>
    /// <exception cref="FlagException">A value is malformed.</exception>
    public ListenerOptions Options() => new()
    {
        Named = [.. _named.Value.Select(ParseNamed)], Http2 = !_noHttp2.Value, SharesPort = _sharesPort.Value,
        StreamsMax = _streams.Value switch
        {
            < 0 => throw new FlagException("--http2-max-streams-per-connection must not be negative; 0 takes the default"),
            0 => ListenerOptions.UsualStreamsMax,
            int streams => streams,
        },
    };

    private static NamedCertificate ParseNamed(string text)
    {
        // Skip the colon of a Windows drive letter: the separator is the first colon after the start of the key's path.
        int comma = text.IndexOf(',', StringComparison.Ordinal);
        int colon = comma < 0 ? -1 : text.IndexOf(':', Math.Min(text.Length, comma + (OperatingSystem.IsWindows() ? 3 : 1)));
        string[] names = colon < 0 ? [] : text[(colon + 1)..].Split(',', StringSplitOptions.TrimEntries);
        return (colon < 0 ? text : text[..colon]).Split(',', StringSplitOptions.TrimEntries) is [[_, ..] cert, [_, ..] key]
            && !names.Contains("")
            ? new NamedCertificate(cert, key, names)
            : throw new FlagException($"--tls-sni-cert-key: \"{text}\" is neither CERT,KEY nor CERT,KEY:NAME,NAME");
    }
}
