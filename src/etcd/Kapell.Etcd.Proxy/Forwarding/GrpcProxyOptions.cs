using Kapell.Transport.Http2;
using Kapell.Transport.Tls;

namespace Kapell.Etcd.Proxy.Forwarding;

/// <summary>The settings of a proxy.</summary>
internal sealed record GrpcProxyOptions
{
    public required string ListenAddress { get; init; }

    /// <summary>A separate listen URL for /metrics and /health; empty for none.</summary>
    public required string MetricsUrl { get; init; }

    public required IReadOnlyList<string> Endpoints { get; init; }

    /// <summary>True if a read must never return an older revision than an earlier read.</summary>
    public bool OrdersReads { get; init; }

    /// <summary>The prefix of the leasing keys, which let the proxy serve reads from its cache; empty disables leasing.</summary>
    public string LeasingPrefix { get; init; } = "";

    /// <summary>How often the endpoints are refreshed from the member list; zero keeps the configured ones.</summary>
    public required TimeSpan SyncInterval { get; init; }

    /// <summary>The idle time before a keepalive ping to a member; zero disables pings.</summary>
    public required TimeSpan KeepAliveTime { get; init; }

    public required TimeSpan KeepAliveTimeout { get; init; }

    public required bool PingsWhenIdle { get; init; }

    /// <summary>The DNS domain for SRV discovery of endpoints; empty to use the configured ones.</summary>
    public required string Domain { get; init; }

    public required string ServiceName { get; init; }

    public required bool InsecureDiscovery { get; init; }

    public required string DataDirectory { get; init; }

    public required int SendBytesMax { get; init; }

    public required int ReceiveBytesMax { get; init; }

    public required UpstreamTls Upstream { get; init; }

    public required ServerTls Tls { get; init; }

    public required bool AutoTls { get; init; }

    public required int SelfSignedYears { get; init; }

    /// <summary>The client URL that MemberList returns as the only member; empty to return the cluster's members.</summary>
    public required string AdvertiseUrl { get; init; }

    public required string ResolverPrefix { get; init; }

    /// <summary>The TTL in seconds of the proxy's registration under <see cref="ResolverPrefix"/>.</summary>
    public required int ResolverTtl { get; init; }

    /// <summary>The prefix added to every key; empty for none.</summary>
    public required string Namespace { get; init; }

    public required bool Debug { get; init; }

    public required int ConcurrentStreamsMax { get; init; }

    /// <summary>The policy for keepalive pings to idle clients; null disables them.</summary>
    public required KeepAlivePolicy? KeepAlive { get; init; }
}
