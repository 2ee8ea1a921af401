using System.Net;
using Kapell.Base;
using Kapell.Client.Certificates;
using Kapell.Component.Access;

namespace Kapell.Component.Ports;

/// <summary>The flags of a component's own HTTPS port, under upstream's names.</summary>
public sealed class SecurePortFlags
{
    private readonly FlagSet _flags;
    private readonly FlagValue<string> _address, _cert, _key, _certDir, _clientCa;
    private readonly FlagValue<int> _port;
    private readonly FlagValue<IReadOnlyList<string>> _open;
    private readonly ListenerFlags _listener;
    private readonly Func<DelegationOptions> _delegation;

    /// <summary>Registers the flags of the port, including those for TLS and delegated authentication.</summary>
    /// <param name="port">The default of <c>--secure-port</c>: upstream's port for this component.</param>
    public SecurePortFlags(FlagSet flags, int port)
    {
        _flags = flags;
        flags.Group("Health and metrics");
        _address = flags.String("bind-address", "0.0.0.0", "The address to serve /healthz, /livez, /readyz and /metrics on.");
        _port = flags.Int("secure-port", port,
            "HTTPS port for health and metrics; 0 for none. If the default port is in use, the component continues without it.");
        _cert = flags.String("tls-cert-file", "", "The port's certificate; without it a self-signed one is made.");
        _key = flags.String("tls-private-key-file", "", "The certificate's private key.");
        _certDir = flags.String("cert-dir", "",
            "Without --tls-cert-file: a folder with PROGRAM.crt and PROGRAM.key, which are made if missing. Empty: they stay in memory.");
        _listener = new ListenerFlags(flags);
        flags.Group("Authentication and authorization");
        _clientCa = flags.String("client-ca-file", "",
            "CA file for client certificates, which clients may present instead of a token.");
        _open = flags.List("authorization-always-allow-paths", ["/healthz", "/readyz", "/livez"],
            "Paths that need no authorization; a trailing * matches any suffix.");
        _delegation = DelegationFlags.Add(flags);
    }

    /// <summary>The same as <see cref="Options()"/>, for a port that also serves the component's pages.</summary>
    public SecurePortOptions? Options(ComponentPages pages) =>
        Options() is { } options ? options with { Program = pages.Component, Pages = pages } : null;

    /// <summary>Returns the port's settings from the parsed flags; null for <c>--secure-port=0</c>.</summary>
    /// <exception cref="FlagException">A flag has an invalid value.</exception>
    public SecurePortOptions? Options()
    {
        if (_port.Value == 0)
        {
            return null;
        }

        if (!IPAddress.TryParse(_address.Value, out IPAddress? address))
        {
            throw new FlagException($"--bind-address: \"{_address.Value}\" is not an IP address");
        }

        if (_cert.Value.Length == 0 != (_key.Value.Length == 0))
        {
            throw new FlagException("--tls-cert-file and --tls-private-key-file go together");
        }

        return new SecurePortOptions(new IPEndPoint(address, _port.Value), _cert.Value, _key.Value, _clientCa.Value, _open.Value,
            _flags.WasSet("secure-port"))
        {
            CertDir = _certDir.Value, Tls = _listener.Tls(), Listener = _listener.Options(), Delegation = _delegation(),
        };
    }
}

/// <summary>The settings of a <see cref="SecurePort"/>.</summary>
/// <param name="IsDemanded">True if a port that is in use is a fatal error; false if the component continues without it.</param>
public sealed record SecurePortOptions(IPEndPoint Address, string CertFile, string KeyFile, string ClientCaFile,
    IReadOnlyList<string> OpenPaths, bool IsDemanded)
{
    /// <summary>The component's upstream name, used as the base name of the files in <see cref="CertDir"/>.</summary>
    public string Program { get; init; } = "kapell";

    /// <summary>The folder for the self-signed certificate; empty keeps it in memory.</summary>
    public string CertDir { get; init; } = "";

    /// <summary>The minimum TLS version and the cipher suites.</summary>
    public ServerTlsRules Tls { get; init; } = ServerTlsRules.Usual;

    /// <summary>The settings for SNI, HTTP/2 and the socket.</summary>
    public ListenerOptions Listener { get; init; } = new();

    /// <summary>The settings for delegated authentication and authorization.</summary>
    public DelegationOptions Delegation { get; init; } = new();

    /// <summary>The diagnostic pages, served to authorized clients; null for none.</summary>
    public ComponentPages? Pages { get; init; }
}
