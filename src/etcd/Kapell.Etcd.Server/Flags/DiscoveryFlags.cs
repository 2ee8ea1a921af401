using Kapell.Base;
using Kapell.Etcd.Proxy.Forwarding;

namespace Kapell.Etcd.Server.Flags;

/// <summary>The flags for discovering the initial members.</summary>
/// <remarks>etcd: server/etcdmain/config.go</remarks>
internal sealed class DiscoveryFlags
{
    private readonly FlagValue<string> _domain;
    private readonly FlagValue<string> _service;
    private readonly FlagValue<IReadOnlyList<string>> _endpoints;
    private readonly FlagValue<string> _token;
    private readonly FlagValue<string> _cert;
    private readonly FlagValue<string> _key;
    private readonly FlagValue<string> _ca;
    private readonly FlagValue<bool> _plain;
    private readonly FlagValue<bool> _skipVerify;
    private readonly FlagValue<string> _user;
    private readonly FlagValue<string> _password;
    private readonly FlagValue<TimeSpan> _timeout;

    public DiscoveryFlags(FlagSet flags)
    {
        _domain = flags.String("discovery-srv", "", "Find the founding members in this domain's SRV records.");
        _service = flags.String("discovery-srv-name", "", "With NAME, look up _etcd-server-ssl-NAME and _etcd-server-NAME.");
        _endpoints = flags.List("discovery-endpoints", [], "Another store, through which the founding members find each other.");
        _token = flags.String("discovery-token", "", "The new cluster's name in the discovery store.");
        _timeout = flags.Duration("discovery-request-timeout", TimeSpan.FromSeconds(5),
            "Deadline of each call to the discovery store.");
        _plain = flags.Bool("discovery-insecure-transport", true,
            "Call the discovery store without TLS, unless a certificate or CA is given.");
        _skipVerify = flags.Bool("discovery-insecure-skip-tls-verify", false,
            "Trust any certificate of the discovery store. Anybody on the network path can then pose as it.");
        _cert = flags.String("discovery-cert", "", "Client certificate (PEM) to present to the discovery store.");
        _key = flags.String("discovery-key", "", "Private key (PEM) of --discovery-cert.");
        _ca = flags.String("discovery-cacert", "", "PEM file of the CAs that the discovery store's certificate must chain to.");
        _user = flags.String("discovery-user", "",
            "Log in to the discovery store as NAME or NAME:PASSWORD.");
        _password = flags.String("discovery-password", "",
            "The password, if --discovery-user has none.");
    }

    public string Domain => _domain.Value;

    public string ServiceName => _service.Value;

    /// <summary>True if the initial members must be discovered.</summary>
    /// <param name="named">True if --initial-cluster is set.</param>
    /// <exception cref="FlagException">Several bootstrap methods are set, or the discovery flags are incomplete.</exception>
    public bool IsWanted(bool named)
    {
        bool service = _endpoints.Value.Count > 0 || _token.Value.Length > 0;
        if ((service ? 1 : 0) + (_domain.Value.Length > 0 ? 1 : 0) + (named ? 1 : 0) > 1)
        {
            throw new FlagException(
                "multiple discovery or bootstrap flags are set. Choose one of \"initial-cluster\", \"discovery\", \"discovery-endpoints\" "
                    + "or \"discovery-srv\"");
        }

        if (service && (_endpoints.Value.Count == 0 || _token.Value.Length == 0))
        {
            throw new FlagException("both --discovery-endpoints and --discovery-token must be set");
        }

        return service || _domain.Value.Length > 0;
    }

    public DiscoverySettings? Service()
    {
        string[] user = _user.Value.Split(':', 2);
        return _endpoints.Value.Count == 0 ? null : new DiscoverySettings
        {
            Endpoints = _endpoints.Value,
            Token = _token.Value,
            Tls = new UpstreamTls(_cert.Value, _key.Value, _ca.Value, _skipVerify.Value),
            Plain = _plain.Value && _cert.Value.Length == 0 && _ca.Value.Length == 0,
            User = user[0],
            Password = user.Length > 1 ? user[1] : _password.Value,
            RequestTimeout = _timeout.Value > TimeSpan.Zero ? _timeout.Value
                : throw new FlagException("--discovery-request-timeout must be more than zero"),
        };
    }
}
