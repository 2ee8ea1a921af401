using Kapell.Core.Services;

namespace Kapell.Network.Proxy;

/// <summary>The address and port of a service endpoint.</summary>
internal readonly record struct Backend(string Address, int Port);

/// <summary>Selects the endpoints that a node uses for one service port.</summary>
/// <remarks>Kubernetes: pkg/proxy/topology.go</remarks>
internal static class EndpointSelector
{
    /// <summary>Selects the endpoints for the traffic policy Cluster, preferring those with topology hints for this node or zone.</summary>
    public static IReadOnlyList<(Backend Backend, ServiceEndpoint Endpoint)> ForCluster(
        IReadOnlyList<(Backend Backend, ServiceEndpoint Endpoint)> all, NodeFacts node)
    {
        IReadOnlyList<(Backend Backend, ServiceEndpoint Endpoint)> usable = Usable(all);
        if (usable.Count > 0 && node.Name.Length > 0 && usable.All(e => e.Endpoint.ForNodes.Count > 0))
        {
            (Backend, ServiceEndpoint)[] near = [.. usable.Where(e => e.Endpoint.ForNodes.Contains(node.Name))];
            if (near.Length > 0)
            {
                return near;
            }
        }

        // Ignore zone hints if any endpoint lacks one, or if no endpoint is hinted for this zone.
        if (usable.Count > 0 && node.Zone.Length > 0 && usable.All(e => e.Endpoint.ForZones.Count > 0))
        {
            (Backend, ServiceEndpoint)[] near = [.. usable.Where(e => e.Endpoint.ForZones.Contains(node.Zone))];
            if (near.Length > 0)
            {
                return near;
            }
        }

        return usable;
    }

    /// <summary>Selects the endpoints for the traffic policy Local: those on this node.</summary>
    public static IReadOnlyList<(Backend Backend, ServiceEndpoint Endpoint)> ForNode(
        IReadOnlyList<(Backend Backend, ServiceEndpoint Endpoint)> all, NodeFacts node) =>
        Usable([.. all.Where(e => e.Endpoint.NodeName == node.Name)]);

    // Terminating endpoints that still serve are used only if no endpoint is ready.
    private static IReadOnlyList<(Backend Backend, ServiceEndpoint Endpoint)> Usable(
        IReadOnlyList<(Backend Backend, ServiceEndpoint Endpoint)> all)
    {
        (Backend, ServiceEndpoint)[] ready = [.. all.Where(e => e.Endpoint.Ready)];
        return ready.Length > 0 ? ready : [.. all.Where(e => e.Endpoint is { Serving: true, Terminating: true })];
    }
}
