using Kapell.ApiServer.Server;

namespace Kapell.ApiServer.Http;

/// <summary>The pluggable parts of one API server, which <see cref="ApiServerBuilder"/> collects before it starts.</summary>
public sealed class ServerParts
{
    /// <summary>The authenticators, in the order in which they are tried.</summary>
    public List<IAuthenticator> Authenticators { get; } = [];

    /// <summary>The authorizers that <see cref="ServerComposition"/> created. A running server builds its own.</summary>
    [Obsolete("The server does not read this list.")]
    public List<IAuthorizer> Authorizers { get; } = [];

    /// <summary>The admission plugins, in the order of upstream's plugin list.</summary>
    public List<IAdmission> Admission { get; } = [];

    /// <summary>API Priority and Fairness; null if it is disabled.</summary>
    internal FlowControl.PriorityGate? Priorities { get; set; }

    /// <summary>The audit policy and backends; null if auditing is off.</summary>
    internal (Audit.AuditPolicy Policy, IReadOnlyList<Audit.IAuditSink> Sinks)? Audit { get; set; }

    /// <summary>The request tracer; null without <c>--tracing-config-file</c>.</summary>
    internal Tracing.RequestTraces? Traces { get; set; }

    /// <summary>The etcd clients of <c>--etcd-servers-overrides</c>, which the server closes at shutdown.</summary>
    internal List<Etcd.Client.IEtcdClient> OtherStores { get; } = [];

    /// <summary>The endpoints of subresources with their own logic, and of resources that are not stored.</summary>
    public List<ISubresourceEndpoint> Subresources { get; } = [];

    /// <summary>The endpoints of paths outside /api and /apis.</summary>
    public List<IPathEndpoint> Paths { get; } = [];

    /// <summary>
    /// Startup steps, such as the RBAC bootstrap. Each runs once etcd is reachable and the system namespaces exist, is retried until it
    /// succeeds, and must finish before /readyz passes.
    /// </summary>
    public List<(string Name, Func<CancellationToken, Task> Run)> PostStartHooks { get; } = [];

    /// <summary>Tasks that run for the server's lifetime. A task that throws is logged and restarted.</summary>
    public List<(string Name, Func<CancellationToken, Task> Run)> Background { get; } = [];
}
