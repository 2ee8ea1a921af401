namespace Kapell.Network.Proxy;

/// <summary>The names of the maps, sets and marks that both the fixed rules and the services' parts use.</summary>
internal static class NftNames
{
    /// <summary>Pairs of equal addresses: who talks to itself through a service.</summary>
    public const string Hairpin = "hairpin";

    /// <summary>Addresses of services without endpoints.</summary>
    public const string ClosedIps = "closed_ips";

    public const string ClosedPorts = "closed_ports";

    /// <summary>Addresses that only some senders may use.</summary>
    public const string GuardedIps = "guarded_ips";

    /// <summary>kube-proxy's bit in the mark of packets whose sender is replaced by the node.</summary>
    public const int UsualMarkBit = 14;

    /// <summary>Sets <see cref="UsualMarkBit"/>. <see cref="NftScript"/> writes the bit of the options in its place.</summary>
    public const string MarkRule = "meta mark set meta mark or 0x4000";
}
