using System.Net;
using System.Text.Json.Nodes;
using Kapell.Client.Informers;
using Kapell.Machinery;
using Kapell.Network.Proxy;

namespace Kapell.Network.ApiServers;

/// <summary>
/// Computes the load balancer status of Services and Ingresses that every server of the cluster serves. Each server adds or removes its own
/// address and drops those of dead servers, so servers do not overwrite each other.
/// </summary>
/// <param name="own">This server's address, or one of each IP family with a comma between, the primary first.</param>
/// <param name="servers">
/// The EndpointSlice informer; the slice of the service <c>kubernetes</c> lists the live servers. Null for a single server.
/// </param>
internal sealed class SharedAddresses(string own, Informer? servers)
{
    private static readonly ObjectKey Slice = new("default", "kubernetes");
    private readonly string[] _own = own.Split(',');

    /// <summary>True if no other server is alive.</summary>
    public bool IsAlone => servers?.Get(Slice)?.Root.Items("endpoints").Skip(1).Any() != true;

    /// <summary>Parses the value of <c>--node-ip</c>. Returns null unless it is one address, or one of each IP family.</summary>
    public static IPAddress[]? Parse(string text) =>
        text.Split(',') is var items && items.All(static a => IPAddress.TryParse(a, out _))
            && items.DistinctBy(IpFamily.Of).Count() == items.Length ? Array.ConvertAll(items, IPAddress.Parse) : null;

    /// <param name="isServed">True if this server serves the object.</param>
    /// <param name="shown">The addresses that are now in the status.</param>
    /// <param name="families">A Service's <c>ipFamilies</c>; null for all.</param>
    public IReadOnlyList<string> Wanted(bool isServed, IEnumerable<string> shown, IEnumerable<string>? families = null)
    {
        HashSet<string> alive = servers?.Get(Slice) is { } slice
            ? [.. slice.Root.Items("endpoints").SelectMany(static e => e.Items("addresses")).Select(static a => a.ToString())] : [];
        return [.. Merge(_own, alive, shown, isServed)
            .Where(a => _own.Length == 1 || families?.Contains(IpFamily.Of(a).ApiName) != false).Order(StringComparer.Ordinal)];
    }

    /// <param name="alive">The primary addresses of the live servers.</param>
    internal static IEnumerable<string> Merge(string[] own, IReadOnlySet<string> alive, IEnumerable<string> shown, bool isServed)
    {
        // Nothing says whose an address of the second family is. If there are more than other servers, all are dropped, and the live
        // servers add theirs again.
        string[] others = [.. shown.Where(a => !own.Contains(a))];
        string[] second = own.Length == 1 ? [] : [.. others.Where(a => IpFamily.Of(a) == IpFamily.Of(own[1]))];
        return [.. others.Where(alive.Contains), .. second.Length <= alive.Count(a => a != own[0]) ? second : [], .. isServed ? own : []];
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
