namespace Kapell.Network.Proxy;

/// <summary>
/// A group of nftables maps that match connections to services. A verdict map leads from the key to the chain for the service's endpoint
/// count, and one numbered map per endpoint slot leads from the same key to that endpoint. So an endpoint change updates a few map
/// elements, not the service's rules.
/// </summary>
/// <param name="Name">The verdict map's name, and the prefix of the related maps and chains.</param>
/// <param name="ByPort">True when the key is protocol and port alone, on any address of the node.</param>
internal sealed record Lookup(string Name, bool ByPort)
{
    /// <summary>The lookup by service IP, for traffic from any source.</summary>
    public static readonly Lookup Ips = new("ips", ByPort: false);

    /// <summary>The lookup by service IP for in-cluster traffic, which <c>externalTrafficPolicy: Local</c> does not restrict.</summary>
    public static readonly Lookup NearIps = new("near_ips", ByPort: false);

    public static readonly Lookup Ports = new("ports", ByPort: true);

    public static readonly Lookup NearPorts = new("near_ports", ByPort: true);

    public static readonly IReadOnlyList<Lookup> All = [Ips, NearIps, Ports, NearPorts];

    public string KeyType(IpFamily family) => ByPort ? "inet_proto . inet_service" : $"{family.AddressType} . inet_proto . inet_service";

    /// <summary>The nft expression that builds the map key from a packet.</summary>
    public string KeyOf(IpFamily family) => ByPort ? "meta l4proto . th dport" : $"{family.Table} daddr . meta l4proto . th dport";

    public static string Key(string address, string protocol, int port) => $"{address} . {protocol.ToLowerInvariant()} . {port}";

    public static string Key(string protocol, int port) => $"{protocol.ToLowerInvariant()} . {port}";

    public string Slot(int index) => $"{Name}_{index}";

    /// <summary>The name of the chain that picks one of <c>count</c> endpoints at random.</summary>
    public string Pick(int count, bool masquerade) => masquerade ? $"{Name}_pick_{count}_masq" : $"{Name}_pick_{count}";
}
