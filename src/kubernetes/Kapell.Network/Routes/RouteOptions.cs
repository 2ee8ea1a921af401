using System.Net;
using Kapell.Network.Proxy;

namespace Kapell.Network.Routes;

/// <summary>The settings of a node's route controller. Each IP family has its own.</summary>
internal sealed record RouteOptions
{
    public required string NodeName { get; init; }

    /// <summary>The VXLAN device that leads to the pods of other nodes.</summary>
    public required string Device { get; init; }

    /// <summary>The bridge of this node's pods.</summary>
    public required string Bridge { get; init; }

    /// <summary>The cluster's pod CIDR.</summary>
    public required IPNetwork ClusterRange { get; init; }

    public IpFamily Family => IpFamily.Of(ClusterRange);

    /// <summary>The name of the nftables table.</summary>
    public required string Table { get; init; }

    /// <summary>True masquerades pod traffic that leaves the cluster behind the node's address.</summary>
    public bool Masquerade { get; init; } = true;

    public int VxlanPort { get; init; } = 8472;

    public int VxlanId { get; init; } = 1;
}
