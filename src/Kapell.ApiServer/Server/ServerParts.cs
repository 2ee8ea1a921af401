using Kapell.ApiServer.Server;

namespace Kapell.ApiServer.Http;

/// <summary>The exchangeable parts of one server, collected before it starts (see <see cref="ApiServerBuilder"/>).</summary>
public sealed class ServerParts
{
    public List<IAuthenticator> Authenticators { get; } = [];

    /// <summary>Authorizers that <see cref="ServerComposition"/> made. A server has one of its own.</summary>
    [Obsolete("The server does not read this list.")]
    public List<IAuthorizer> Authorizers { get; } = [];

    /// <summary>In the order of upstream's plugin list.</summary>
    public List<IAdmission> Admission { get; } = [];

    /// <summary>Who waits for whom when there are too many requests; null when the server has no priorities.</summary>
    internal FlowControl.PriorityGate? Priorities { get; set; }

    /// <summary>Null when no request is written down.</summary>
    internal (Audit.AuditPolicy Policy, IReadOnlyList<Audit.IAuditSink> Sinks)? Audit { get; set; }

    /// <summary>Null without <c>--tracing-config-file</c>.</summary>
    internal Tracing.RequestTraces? Traces { get; set; }

    /// <summary>Clients of the stores of <c>--etcd-servers-overrides</c>, which the server closes at its end.</summary>
    internal List<Etcd.Client.IEtcdClient> OtherStores { get; } = [];

    public List<ISubresourceEndpoint> Subresources { get; } = [];

    public List<IPathEndpoint> Paths { get; } = [];

    /// <summary>
    /// Run once after the store is reachable and the bootstrap namespaces exist, before readyz turns
    /// ok; retried until it returns (bootstrap RBAC).
    /// </summary>
    public List<(string Name, Func<CancellationToken, Task> Run)> PostStartHooks { get; } = [];

    /// <summary>Run for the server's life; one that throws is logged and started again.</summary>
    public List<(string Name, Func<CancellationToken, Task> Run)> Background { get; } = [];
}
