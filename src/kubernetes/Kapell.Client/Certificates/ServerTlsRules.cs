using System.Net.Security;
using System.Security.Authentication;
using Kapell.Base;

namespace Kapell.Client.Certificates;

/// <summary>The TLS versions and cipher suites that a server accepts.</summary>
/// <remarks>Kubernetes: component-base/cli/flag/ciphersuites_flag.go</remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class ServerTlsRules
{
    /// <summary>
    /// The timeout of a TLS handshake: 32 s, like Kubernetes' ReadHeaderTimeout. A client on a busy machine can need that long.
    /// </summary>
    public static readonly TimeSpan HandshakeMax = TimeSpan.FromSeconds(32);

    /// <summary>The default TLS 1.2 cipher suites: forward secrecy, and no CBC.</summary>
    private static readonly TlsCipherSuite[] Strong =
    [
        TlsCipherSuite.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, TlsCipherSuite.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
        TlsCipherSuite.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, TlsCipherSuite.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
        TlsCipherSuite.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256, TlsCipherSuite.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
    ];

    // TLS 1.3 has no weak cipher suites, so all are always enabled.
    private static readonly TlsCipherSuite[] Newest =
        [TlsCipherSuite.TLS_AES_128_GCM_SHA256, TlsCipherSuite.TLS_AES_256_GCM_SHA384, TlsCipherSuite.TLS_CHACHA20_POLY1305_SHA256];

    private readonly CipherSuitesPolicy? _policy;

    private ServerTlsRules(SslProtocols protocols, IReadOnlyList<TlsCipherSuite> suites)
    {
        (Protocols, Suites) = (protocols, suites);
        _policy = OperatingSystem.IsLinux() || OperatingSystem.IsMacOS() ? new CipherSuitesPolicy(suites.Union(Newest)) : null;
    }

    /// <summary>The default rules: TLS 1.2 and 1.3, with forward-secret AEAD cipher suites only.</summary>
    public static ServerTlsRules Usual { get; } = new(SslProtocols.Tls12 | SslProtocols.Tls13, Strong);

    /// <summary>The TLS versions that the server accepts.</summary>
    public SslProtocols Protocols { get; }

    /// <summary>The cipher suites that the server accepts.</summary>
    public IReadOnlyList<TlsCipherSuite> Suites { get; }

    /// <summary>Reads the values of <c>--tls-min-version</c> and <c>--tls-cipher-suites</c>.</summary>
    /// <param name="minVersion">Empty, or VersionTLS10 to VersionTLS13. Versions below 1.2 are never accepted.</param>
    /// <param name="suites">Cipher suite names as Kubernetes spells them. Empty selects the default suites.</param>
    /// <exception cref="FlagException">A name is unknown.</exception>
    public static ServerTlsRules Parse(string minVersion, IReadOnlyList<string> suites)
    {
        SslProtocols protocols = minVersion switch
        {
            "" or "VersionTLS10" or "VersionTLS11" or "VersionTLS12" => Usual.Protocols,
            "VersionTLS13" => SslProtocols.Tls13,
            _ => throw new FlagException($"unknown tls version \"{minVersion}\""),
        };
        return new ServerTlsRules(protocols, suites.Count == 0 ? Strong : [.. suites.Select(SuiteOf)]);
    }

    /// <summary>Sets the versions, and on Linux and macOS the cipher suites, in a server's handshake options.</summary>
    public void ApplyTo(SslServerAuthenticationOptions handshake)
    {
        handshake.EnabledSslProtocols = Protocols;
        if (OperatingSystem.IsLinux() || OperatingSystem.IsMacOS())
        {
            handshake.CipherSuitesPolicy = _policy;
        }
    }

    private static TlsCipherSuite SuiteOf(string name)
    {
        // Go also accepts the two ChaCha20 suites without the suffix _SHA256.
        string full = name.EndsWith("_CHACHA20_POLY1305", StringComparison.Ordinal) ? name + "_SHA256" : name;
        return full.StartsWith("TLS_", StringComparison.Ordinal) && Enum.TryParse(full, out TlsCipherSuite suite)
            ? suite
            : throw new FlagException($"Cipher suite {name} not supported or doesn't exist");
    }
}
