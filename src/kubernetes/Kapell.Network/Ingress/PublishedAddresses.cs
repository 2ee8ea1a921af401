using System.Net;
using System.Text.Json.Nodes;
using Kapell.Machinery;
using Kapell.Network.ApiServers;

namespace Kapell.Network.Ingress;

/// <summary>The addresses in the status of Ingresses and Gateways.</summary>
/// <param name="front">The addresses or names under which a load balancer publishes all servers; empty for the servers' own.</param>
internal sealed class PublishedAddresses(SharedAddresses servers, IReadOnlyList<string> front)
{
    public static bool IsName(string address) => !IPAddress.TryParse(address, out _);

    /// <summary>Reads <c>status.loadBalancer</c> of an Ingress or Service.</summary>
    public static string[] ShownBy(KubeObject? item) =>
    [
        .. (item?.Status ?? default).Get("loadBalancer").Items("ingress")
            .Select(static i => i.Has("ip") ? i.Text("ip") : i.Text("hostname")).Order(StringComparer.Ordinal),
    ];

    public static JsonObject StatusOf(IReadOnlyList<string> addresses) => addresses.Count == 0 ? []
        : new() { ["ingress"] = new JsonArray([.. addresses.Select(static a => new JsonObject { [IsName(a) ? "hostname" : "ip"] = a })]) };

    /// <inheritdoc cref="SharedAddresses.Wanted"/>
    public IReadOnlyList<string> Wanted(bool isServed, IEnumerable<string> shown)
    {
        if (front.Count == 0)
        {
            return servers.Wanted(isServed, shown);
        }

        if (isServed)
        {
            return [.. front.Order(StringComparer.Ordinal)];
        }

        return servers.IsAlone ? [] : [.. shown]; // Another server may serve the object.
    }
}
