namespace Kapell.Network.Routes;

/// <summary>The kinds of kernel entries of a VXLAN device. Reaching a node's pods takes one entry of each kind.</summary>
internal enum EntryKind
{
    /// <summary>An FDB entry: maps a remote VXLAN device's MAC address to its node's IP address.</summary>
    Forwarding,

    /// <summary>A neighbour (ARP or NDP) entry: maps a remote VXLAN device's IP address to its MAC address.</summary>
    Neighbour,

    /// <summary>A route: sends a node's pod CIDR to the IP address of its VXLAN device.</summary>
    Route,
}

/// <summary>One entry of a VXLAN device. There is at most one with the same kind and key.</summary>
internal sealed record TunnelEntry(EntryKind Kind, string Key, string Value);
