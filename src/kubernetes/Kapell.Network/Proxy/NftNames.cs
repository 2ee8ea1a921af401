namespace Kapell.Network.Proxy;

/// <summary>The names of the maps, sets and marks that both the fixed rules and the services' parts use.</summary>
internal static class NftNames
{
    /// <summary>The set of (address, address) pairs that detects hairpin traffic: a pod reaching itself through a service.</summary>
    public const string Hairpin = "hairpin";

    /// <summary>Addresses of services without endpoints.</summary>
    public const string ClosedIps = "closed_ips";

    public const string ClosedPorts = "closed_ports";

    /// <summary>The map of load balancer addresses that <c>loadBalancerSourceRanges</c> restricts.</summary>
    public const string GuardedIps = "guarded_ips";

    /// <summary>kube-proxy's default bit in the packet mark for masquerading (SNAT).</summary>
    public const int UsualMarkBit = 14;

    /// <summary>The rule that sets <see cref="UsualMarkBit"/>. <see cref="NftScript"/> substitutes the configured bit.</summary>
    public const string MarkRule = "meta mark set meta mark or 0x4000";
}
