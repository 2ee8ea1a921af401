using System.Net;

namespace Kapell.Network.Proxy;

/// <summary>The settings of a node's service proxy.</summary>
internal sealed record ProxyOptions
{
    /// <summary>The name of the proxy's nftables tables. It is configurable so that several clusters can share a machine.</summary>
    public string Table { get; init; } = "kapell-proxy";

    public required string NodeName { get; init; }

    /// <summary>The service CIDRs. Packets to an address in them that matches no service are rejected.</summary>
    public IReadOnlyList<IPNetwork> ServiceRanges { get; init; } = [];

    /// <summary>The pod CIDRs. Connections from them are treated as in-cluster traffic.</summary>
    public IReadOnlyList<IPNetwork> ClusterRanges { get; init; } = [];

    /// <summary>The addresses of the node on which node ports answer; empty for all.</summary>
    public IReadOnlyList<IPNetwork> NodePortAddresses { get; init; } = [];

    /// <summary>The bridge of this cluster's pods; empty when the machine has one cluster only.</summary>
    public string PodInterface { get; init; } = "";

    /// <summary>The name prefix of all clusters' pod bridges. Traffic from other clusters' bridges is ignored.</summary>
    public string PodInterfacePrefix { get; init; } = "";

    /// <summary>The name of the nftables tables for NetworkPolicies; empty if the proxy does not enforce them.</summary>
    public string PolicyTable { get; init; } = "";

    /// <summary>The file that gets the last script of the <see cref="PolicyTable"/>; empty for none.</summary>
    public string PolicyFile { get; init; } = "";

    /// <summary>The CNI network of this node's pods, from whose cache policies learn addresses early; empty if it is unknown.</summary>
    public string CniNetwork { get; init; } = "";

    /// <summary>The CIDRs of the <see cref="CniNetwork"/> on this node.</summary>
    public IReadOnlyList<IPNetwork> CniRanges { get; init; } = [];

    /// <summary>True if the servers run the built-in ingress, which NetworkPolicies can then select.</summary>
    public bool HasIngress { get; init; }

    /// <summary>The address of the node-local DNS server. Empty: the service kube-dns uses its own endpoints.</summary>
    public string NodeDnsAddress { get; init; } = "";

    /// <summary>The address of the node's API server balancer. Null: the service kubernetes uses its own endpoints.</summary>
    public IPEndPoint? NodeApiServer { get; init; }

    public bool MasqueradeAll { get; init; }

    /// <summary>The bit of the packet mark that asks for masquerading.</summary>
    public int MarkBit { get; init; } = NftNames.UsualMarkBit;

    /// <summary>False keeps node ports off 127.0.0.0/8.</summary>
    public bool NodePortsOnLoopback { get; init; } = true;
}
