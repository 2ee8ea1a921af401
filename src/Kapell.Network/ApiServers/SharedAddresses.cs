using System.Text.Json.Nodes;
using Kapell.Client.Informers;
using Kapell.Machinery;

namespace Kapell.Network.ApiServers;

/// <summary>
/// Computes the load balancer status of Services and Ingresses that every server of the cluster serves. Each server adds or removes its own
/// address and drops those of dead servers, so servers do not overwrite each other.
/// </summary>
/// <param name="own">This server's address.</param>
/// <param name="servers">
/// The EndpointSlice informer; the slice of the service <c>kubernetes</c> lists the live servers. Null for a single server.
/// </param>
internal sealed class SharedAddresses(string own, Informer? servers)
{
    private static readonly ObjectKey Slice = new("default", "kubernetes");

    /// <param name="isServed">True if this server serves the object.</param>
    /// <param name="shown">The addresses that are now in the status.</param>
    public IReadOnlyList<string> Wanted(bool isServed, IEnumerable<string> shown)
    {
        HashSet<string> alive = servers?.Get(Slice) is { } slice
            ? [.. slice.Root.Items("endpoints").SelectMany(static e => e.Items("addresses")).Select(static a => a.ToString())] : [];
        IEnumerable<string> others = shown.Where(a => a != own && alive.Contains(a));
        return [.. (isServed ? others.Append(own) : others).Order(StringComparer.Ordinal)];
    }

    /// <summary>Builds the value of <c>status.loadBalancer</c>.</summary>
    /// <param name="mode">The <c>ipMode</c> of each address; empty omits the field.</param>
    public static JsonObject StatusOf(IReadOnlyList<string> addresses, string mode) =>
        addresses.Count == 0 ? new JsonObject() : new JsonObject
    {
        ["ingress"] = new JsonArray(
            [.. addresses.Select(a =>
                (JsonNode)(mode.Length == 0 ? new JsonObject { ["ip"] = a } : new JsonObject { ["ip"] = a, ["ipMode"] = mode }))]),
    };

    public static string[] ShownBy(KubeObject item) =>
        [.. item.Status.Get("loadBalancer").Items("ingress").Select(static i => i.Text("ip")).Order(StringComparer.Ordinal)];
}
