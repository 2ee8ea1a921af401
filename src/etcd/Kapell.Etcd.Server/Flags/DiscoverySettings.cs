using Kapell.Etcd.Proxy.Forwarding;

namespace Kapell.Etcd.Server.Flags;

/// <summary>
/// The connection to the v3 discovery service, another cluster in which the initial members register (--discovery-endpoints,
/// --discovery-token).
/// </summary>
internal sealed record DiscoverySettings
{
    public required IReadOnlyList<string> Endpoints { get; init; }

    public required string Token { get; init; }

    public required UpstreamTls Tls { get; init; }

    /// <summary>True to connect without TLS to endpoints that have no scheme.</summary>
    public required bool Plain { get; init; }

    public required string User { get; init; }

    public required string Password { get; init; }

    public required TimeSpan RequestTimeout { get; init; }

    public override string ToString() => $"discovery at {string.Join(',', Endpoints)}";
}
