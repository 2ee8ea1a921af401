using System.Net;

namespace Kapell.Network.Dns;

/// <summary>How a cluster's DNS server is set up.</summary>
internal sealed record DnsOptions
{
    public required IPEndPoint Address { get; init; }

    /// <summary>The IPv6 wildcard in <see cref="Address"/> takes IPv4 too.</summary>
    public bool IsDualStack { get; init; }

    public required string Domain { get; init; }

    /// <summary>Who is asked for names outside the cluster; empty for nobody.</summary>
    public IReadOnlyList<IPEndPoint> Upstream { get; init; } = [];

    /// <summary>Domains with servers of their own.</summary>
    public IReadOnlyDictionary<string, IReadOnlyList<IPEndPoint>> StubDomains { get; init; } =
        new Dictionary<string, IReadOnlyList<IPEndPoint>>();

    /// <summary>Where the last known names are kept; empty: nowhere.</summary>
    public string StateFile { get; init; } = "";

    /// <summary>Another server may listen on the same address: the next process takes over without a gap.</summary>
    public bool SharesPort { get; init; }

    /// <summary>The HTTP ports for health, readiness and metrics; each serves all three.</summary>
    public IReadOnlyList<IPEndPoint> Status { get; init; } = [];

    /// <summary>How long the server goes on answering after it is asked to stop, while proxies take it out of its service.</summary>
    public TimeSpan LameDuck { get; init; }
}
