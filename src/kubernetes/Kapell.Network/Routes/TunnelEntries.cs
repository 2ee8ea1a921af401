using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Network.Routes;

/// <summary>
/// Computes the desired entries of the VXLAN device, parses the actual ones, and generates commands for the difference. Pure.
/// </summary>
internal static class TunnelEntries
{
    /// <param name="node">A node on another machine.</param>
    /// <param name="source">The preferred source address of the route; empty for the device's own address.</param>
    public static IEnumerable<TunnelEntry> Of(PodNode node, string source) =>
    [
        new(EntryKind.Forwarding, node.Mac, node.Address.ToString()), new(EntryKind.Neighbour, node.Gateway.ToString(), node.Mac),
        new(EntryKind.Route, node.Range.ToString(), RouteValue(node.Gateway.ToString(), source)),
    ];

    /// <summary>
    /// Parses the output of <c>bridge -json fdb show</c>, <c>ip -json neigh show</c> and <c>ip -json route show</c> for one device.
    /// </summary>
    public static IEnumerable<TunnelEntry> Read(JsonElement forwarding, JsonElement neighbours, JsonElement routes) =>
    [
        .. Each(forwarding).Where(static e => e.Has("dst"))
            .Select(static e => new TunnelEntry(EntryKind.Forwarding, e.Text("mac"), e.Text("dst"))),
        .. Each(neighbours).Select(static e => new TunnelEntry(EntryKind.Neighbour, e.Text("dst"), e.Text("lladdr"))),
        // The kernel adds routes of its own for the device's IPv6 addresses.
        .. Each(routes).Where(static e => e.Text("protocol") != "kernel").Select(static e => new TunnelEntry(EntryKind.Route,
            e.Text("dst").Contains('/', StringComparison.Ordinal) ? e.Text("dst")
                : e.Text("dst") + (e.Text("dst").Contains(':', StringComparison.Ordinal) ? "/128" : "/32"),
            RouteValue(e.Text("gateway"), e.Text("prefsrc")))),
    ];

    /// <summary>
    /// Returns the commands that turn the found entries into the wanted ones. Additions precede removals, so that a changed node stays
    /// reachable.
    /// </summary>
    public static IReadOnlyList<TunnelCommand> Changes(string device, IReadOnlyDictionary<TunnelEntry, string> wanted,
        IReadOnlyCollection<TunnelEntry> found)
    {
        HashSet<TunnelEntry> there = [.. found];
        HashSet<(EntryKind, string)> keysThere = [.. found.Select(static e => (e.Kind, e.Key))],
            keysWanted = [.. wanted.Keys.Select(static e => (e.Kind, e.Key))];
        return
        [
            .. wanted.Where(w => !there.Contains(w.Key)).OrderBy(static w => w.Key.Kind)
                .Select(w => new TunnelCommand(w.Key.Kind == EntryKind.Forwarding,
                    Put(device, w.Key, keysThere.Contains((w.Key.Kind, w.Key.Key))), w.Value)),
            .. found.Where(f => !keysWanted.Contains((f.Kind, f.Key))).OrderByDescending(static f => f.Kind)
                .Select(f => new TunnelCommand(f.Kind == EntryKind.Forwarding, Remove(device, f), "")),
        ];
    }

    // Use "route replace" only for a route on this device: it would also overwrite a route through another device.
    private static string Put(string device, TunnelEntry entry, bool isThere) => entry.Kind switch
    {
        EntryKind.Forwarding => $"fdb replace {entry.Key} dev {device} dst {entry.Value} self permanent",
        EntryKind.Neighbour => $"neigh replace {entry.Key} lladdr {entry.Value} dev {device} nud permanent",
        _ => $"route {(isThere ? "replace" : "add")} {entry.Key} dev {device} onlink {entry.Value}",
    };

    private static string Remove(string device, TunnelEntry entry) => entry.Kind switch
    {
        EntryKind.Forwarding => $"fdb del {entry.Key} dev {device} dst {entry.Value} self",
        EntryKind.Neighbour => $"neigh del {entry.Key} dev {device}",
        _ => $"route del {entry.Key} dev {device}",
    };

    private static string RouteValue(string gateway, string source) => $"via {gateway}{(source.Length > 0 ? " src " + source : "")}";

    private static IEnumerable<JsonElement> Each(JsonElement list) => list.ValueKind == JsonValueKind.Array ? list.EnumerateArray() : [];
}
