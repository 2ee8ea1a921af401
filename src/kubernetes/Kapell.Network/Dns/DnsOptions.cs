using System.Net;

namespace Kapell.Network.Dns;

/// <summary>The settings of the cluster DNS server.</summary>
internal sealed record DnsOptions
{
    public required IPEndPoint Address { get; init; }

    /// <summary>True if the IPv6 wildcard in <see cref="Address"/> also accepts IPv4.</summary>
    public bool IsDualStack { get; init; }

    public required string Domain { get; init; }

    /// <summary>Upstream DNS servers for names outside the cluster. Empty: such names are refused.</summary>
    public IReadOnlyList<IPEndPoint> Upstream { get; init; } = [];

    /// <summary>Reads further upstream servers from a file that may change.</summary>
    public Func<IReadOnlyList<IPEndPoint>> ReadMoreUpstream { get; init; } = static () => [];

    /// <summary>Stub domains, each with the DNS servers to which its queries are forwarded.</summary>
    public IReadOnlyDictionary<string, IReadOnlyList<IPEndPoint>> StubDomains { get; init; } =
        new Dictionary<string, IReadOnlyList<IPEndPoint>>();

    /// <summary>True if the server follows <see cref="CustomZones"/>.</summary>
    public bool ReadsCustom { get; init; }

    /// <summary>The file that stores the last known zone. Empty: the zone is not stored.</summary>
    public string StateFile { get; init; } = "";

    /// <summary>True sets SO_REUSEPORT, so that a new process can take over the address without downtime.</summary>
    public bool SharesPort { get; init; }

    /// <summary>True if a port that another program has is tried again, instead of ending the server.</summary>
    public bool WaitsForPort { get; init; }

    /// <summary>The HTTP ports for health, readiness and metrics; each serves all three.</summary>
    public IReadOnlyList<IPEndPoint> Status { get; init; } = [];

    /// <summary>How long the server keeps answering after a stop request, while service proxies remove its endpoint.</summary>
    public TimeSpan LameDuck { get; init; }
}
