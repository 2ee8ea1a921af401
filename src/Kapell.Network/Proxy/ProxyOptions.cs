using System.Net;

namespace Kapell.Network.Proxy;

/// <summary>How a node's proxy is set up.</summary>
internal sealed record ProxyOptions
{
    /// <summary>The name of our tables, so that several clusters can share a machine.</summary>
    public string Table { get; init; } = "kapell-proxy";

    public required string NodeName { get; init; }

    /// <summary>Where services get their addresses. Whatever is sent there and belongs to no service is refused.</summary>
    public IReadOnlyList<IPNetwork> ServiceRanges { get; init; } = [];

    /// <summary>Where the cluster's pods are. Connections from there are the cluster's own.</summary>
    public IReadOnlyList<IPNetwork> ClusterRanges { get; init; } = [];

    /// <summary>The addresses of the node on which node ports answer; empty for all.</summary>
    public IReadOnlyList<IPNetwork> NodePortAddresses { get; init; } = [];

    /// <summary>The bridge of this cluster's pods; empty when the machine has one cluster only.</summary>
    public string PodInterface { get; init; } = "";

    /// <summary>The beginning of the names of all clusters' bridges; connections from those of other clusters are left alone.</summary>
    public string PodInterfacePrefix { get; init; } = "";

    /// <summary>The name of the tables that keep network policies; empty when somebody else keeps them.</summary>
    public string PolicyTable { get; init; } = "";

    /// <summary>Where the node's own DNS server listens; empty: names are asked of the endpoints of the service kube-dns.</summary>
    public string NodeDnsAddress { get; init; } = "";

    /// <summary>Where the node's balancer of API servers listens; null: the service kubernetes leads to its endpoints.</summary>
    public IPEndPoint? NodeApiServer { get; init; }

    public bool MasqueradeAll { get; init; }

    /// <summary>The bit of the packet mark that asks for masquerading.</summary>
    public int MarkBit { get; init; } = NftNames.UsualMarkBit;

    /// <summary>False keeps node ports off 127.0.0.0/8.</summary>
    public bool NodePortsOnLoopback { get; init; } = true;
}
