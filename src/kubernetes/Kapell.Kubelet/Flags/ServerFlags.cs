using System.Net;
using Kapell.Base;
using Kapell.Client.Certificates;
using static Kapell.Kubelet.Flags.FlagText;

namespace Kapell.Kubelet.Flags;

/// <summary>The flags for the kubelet's ports, TLS, authentication and authorization.</summary>
internal sealed class ServerFlags
{
    private readonly FlagSet _flags;
    private readonly FlagValue<string> _address, _cert, _key, _ca, _authorization, _minTls, _healthAddress;
    private readonly FlagValue<IReadOnlyList<string>> _suites;
    private readonly FlagValue<int> _port, _healthPort, _readOnlyPort;
    private readonly FlagValue<bool> _enabled, _debugging, _anonymous, _tokens, _rotate;
    private readonly FlagValue<TimeSpan> _streamIdle, _keepTokens, _keepAllowed, _keepDenied;

    public ServerFlags(SettingTable table)
    {
        _flags = table.Flags;
        _flags.Group("Ports");
        _enabled = table.Bool("enable-server", "enableServer", true, "Serve the HTTPS port.");
        _address = table.String("address", "address", "0.0.0.0", "The IP address to serve on.");
        _port = table.Int("port", "port", 10250, "The port to serve on.");
        _readOnlyPort = table.Int("read-only-port", "readOnlyPort", 0, "An unauthenticated HTTP port for pods and metrics; 0: none.");
        _healthAddress = table.String("healthz-bind-address", "healthzBindAddress", "127.0.0.1", "The IP address of --healthz-port.");
        _healthPort = table.Int("healthz-port", "healthzPort", KubeletOptions.UsualHealthPort,
            "An unauthenticated port for /healthz; 0: none.", FieldForm.Optional);
        _debugging = table.Bool("enable-debugging-handlers", "enableDebuggingHandlers", true,
            "Serve logs, exec, attach, port-forward and /configz.");
        _streamIdle = table.Duration("streaming-connection-idle-timeout", "streamingConnectionIdleTimeout", TimeSpan.FromHours(4),
            "The idle timeout of exec, attach and port-forward; 0: none.");
        _cert = table.String("tls-cert-file", "tlsCertFile", "", "The server's certificate; without it a self-signed one is made.",
            FieldForm.Path);
        _key = table.String("tls-private-key-file", "tlsPrivateKeyFile", "", "The certificate's private key.", FieldForm.Path);
        _rotate = table.Bool("rotate-server-certificates", "serverTLSBootstrap", false,
            "Request the server's certificate from the cluster, and renew it. Each CSR must be approved.");
        _minTls = table.String("tls-min-version", "tlsMinVersion", "", "VersionTLS12 or VersionTLS13; 1.2 is the least.");
        _suites = table.List("tls-cipher-suites", "tlsCipherSuites", [], "Ciphers for TLS 1.2; without it the strong ones.");
        _ca = table.String("client-ca-file", "authentication.x509.clientCAFile", "",
            "Clients must show a certificate signed by one of these authorities.", FieldForm.Path);
        _tokens = table.Bool("authentication-token-webhook", "authentication.webhook.enabled", true,
            "Accept bearer tokens that pass a TokenReview.");
        _anonymous = table.Bool("anonymous-auth", "authentication.anonymous.enabled", false, "Serve clients without a certificate.");
        _authorization = table.String("authorization-mode", "authorization.mode", "Webhook",
            "AlwaysAllow, or Webhook: ask the API server.");
        _keepTokens = table.Duration("authentication-token-webhook-cache-ttl", "authentication.webhook.cacheTTL", TimeSpan.FromMinutes(2),
            "How long a TokenReview result is cached.");
        _keepAllowed = table.Duration("authorization-webhook-cache-authorized-ttl", "authorization.webhook.cacheAuthorizedTTL",
            TimeSpan.FromMinutes(5), "How long a permission is cached.");
        _keepDenied = table.Duration("authorization-webhook-cache-unauthorized-ttl", "authorization.webhook.cacheUnauthorizedTTL",
            TimeSpan.FromSeconds(30), "How long a denial is cached.");
    }

    public KubeletOptions Apply(KubeletOptions options)
    {
        Require(_authorization.Value is "Webhook" or "AlwaysAllow",
            $"--authorization-mode={_authorization.Value} is not one of AlwaysAllow, Webhook");
        Require(_cert.Value.Length == 0 == (_key.Value.Length == 0), "--tls-cert-file and --tls-private-key-file go together");
        Require(IPAddress.TryParse(_address.Value, out _), $"--address={_address.Value} is not an IP address");
        Require(IPAddress.TryParse(_healthAddress.Value, out _), $"--healthz-bind-address={_healthAddress.Value} is not an IP address");
        Require(!_rotate.Value || options.Api.Kubeconfig.Length > 0, "--rotate-server-certificates needs --kubeconfig");
        return options with
        {
            Serves = _enabled.Value, Address = _address.Value, Port = Port("port", _port.Value),
            ReadOnlyPort = Port("read-only-port", _readOnlyPort.Value), HealthAddress = _healthAddress.Value,
            HealthPort = _flags.WasSet("healthz-port") ? Port("healthz-port", _healthPort.Value) : null,
            ServesDebugging = _debugging.Value, StreamIdleMax = _streamIdle.Value, TlsCertFile = _cert.Value, TlsKeyFile = _key.Value,
            RotatesServerCertificate = _rotate.Value, Tls = ServerTlsRules.Parse(_minTls.Value, _suites.Value), ClientCaFile = _ca.Value,
            AcceptsTokens = _tokens.Value, AnonymousAuth = _anonymous.Value, AuthorizationMode = _authorization.Value,
            KeepTokens = _keepTokens.Value, KeepAllowed = _keepAllowed.Value, KeepDenied = _keepDenied.Value,
        };
    }
}
