using System.Net;
using Kapell.Network.Proxy;

namespace Kapell.Network.Firewalls;

/// <summary>The network devices that carry a node's pod traffic of one IP family.</summary>
/// <param name="Bridge">The bridge of this node's pods.</param>
/// <param name="Tunnel">The VXLAN device to the pods of other nodes.</param>
/// <param name="VxlanPort">The UDP port of the tunnel.</param>
/// <param name="ClusterRange">The cluster's pod CIDR.</param>
internal sealed record PodDevices(string Bridge, string Tunnel, int VxlanPort, IPNetwork ClusterRange)
{
    /// <summary>
    /// The strings by which another program's rule may refer to the pods. <c>kap*</c> matches the bridges of all clusters.
    /// </summary>
    public IReadOnlyList<string> Names => [Bridge, Bridge[..Math.Min(3, Bridge.Length)] + "*", ClusterRange.ToString()];

    public IpFamily Family => IpFamily.Of(ClusterRange);

    /// <summary>The name of a family's VXLAN device, given that for IPv4.</summary>
    public static string TunnelOf(string name, IpFamily family) => family == IpFamily.V6 ? name + "6" : name;
}
