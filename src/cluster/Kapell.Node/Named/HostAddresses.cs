using System.Net;
using Kapell.Cluster;
using Kapell.Cluster.Objects;

namespace Kapell.Node.Named;

/// <summary>
/// Adapts the settings that name the host's addresses to an isolated node, which lacks them. <see cref="NodePorts"/> listens on those
/// addresses in the server's place.
/// </summary>
internal static class HostAddresses
{
    /// <summary>The addresses of <c>--bind-address</c> and <c>--node-ip</c>.</summary>
    public static string[] Of(ClusterOptions options) => DualStack.Items(options.NodeIp);

    /// <summary>A name or address of the host that the API server's certificate has.</summary>
    public static string NameOf(ClusterOptions options) =>
        Of(options).Concat(options.TlsNames).FirstOrDefault(static name => name is not ("0.0.0.0" or "::" or ['*', ..])) ?? "127.0.0.1";

    /// <summary>The options for the server in the node.</summary>
    public static ClusterOptions InNode(ClusterOptions options, NamedCluster? named) => options with
    {
        BindAddress = $"{IPAddress.Any}",
        IsBoundByUser = false,
        NodeIp = "",
        TlsNames = [.. options.TlsNames.Union(Of(options))],
        IngressAddresses = [],
        MetricsAddress = IsOfHost(options.MetricsAddress, named) ? $"{IPAddress.Loopback}" : options.MetricsAddress,
        IngressMetricsAddress = IPEndPoint.TryParse(options.IngressMetricsAddress ?? "", out IPEndPoint? ingress)
            && IsOfHost($"{ingress.Address}", named) ? $"{IPAddress.Loopback}:{ingress.Port}" : options.IngressMetricsAddress,
    };

    /// <summary>True for a single address that is not the server node's own.</summary>
    public static bool IsOfHost(string address, NamedCluster? named) =>
        IPAddress.TryParse(address, out IPAddress? parsed) && !NodePorts.IsWildcard(parsed) && named?.NodeAddresses(address, 0) != address;
}
