using System.Net;
using System.Security.Cryptography;

namespace Kapell.Network.Routes;

/// <summary>The data that other nodes need to route to a node's pods in one IP family.</summary>
/// <param name="Name">The name of the Node object.</param>
/// <param name="Address">The node's InternalIP.</param>
/// <param name="Range">The node's pod CIDR.</param>
internal sealed record PodNode(string Name, IPAddress Address, IPNetwork Range)
{
    /// <summary>The MAC address prefix of Kapell's VXLAN devices: locally administered, unicast.</summary>
    public const string MacPrefix = "0a:6b:";

    /// <summary>The MAC address of the node's VXLAN device. It is derived from the node's IP, so nodes need not exchange it.</summary>
    public string Mac => MacPrefix + string.Join(':', (Address.GetAddressBytes() is { Length: 4 } four ? four
        : SHA256.HashData(Address.GetAddressBytes())[..4]).Select(static b => b.ToString("x2", null)));

    /// <summary>The IP address of the node's VXLAN device: the base address of the pod CIDR, which no pod gets.</summary>
    public IPAddress Gateway => Range.BaseAddress;
}
