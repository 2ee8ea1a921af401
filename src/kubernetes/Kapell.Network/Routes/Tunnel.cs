using System.Text.Json;
using Kapell.Network.Proxy;

namespace Kapell.Network.Routes;

/// <summary>Reconciles the machine's VXLAN device and its FDB, neighbour and route entries with a <see cref="RoutePlan"/>.</summary>
internal sealed class Tunnel(RouteOptions options)
{
    /// <returns>An error message for each change that failed.</returns>
    /// <exception cref="RulesetException">The VXLAN device cannot be created or configured.</exception>
    public async Task<IReadOnlyList<string>> ApplyAsync(RoutePlan plan, CancellationToken cancellation)
    {
        Link[] links = [.. (await IpProgram.ShowAsync("ip", "-details address show", cancellation)).EnumerateArray().Select(Link.Of)];
        if (plan.Others.Count == 0)
        {
            return links.Any(l => l.Name == options.Device && TunnelDevice.IsOurs(l, options))
                ? [.. (await IpProgram.RunAsync("ip", ["link delete " + options.Device], cancellation)).Select(
                    f => $"the device {options.Device} could not be removed: {f.Why}")] : [];
        }

        IReadOnlyList<string> making = TunnelDevice.Commands(options, plan.Own!, links);
        foreach ((int line, string why) in await IpProgram.RunAsync("ip", making, cancellation))
        {
            throw new RulesetException(
                $"the pods of other nodes cannot be reached: \"ip {making[line]}\" failed: {why}; next: {NextStep(why)}");
        }

        string source = links.FirstOrDefault(l => l.Name == options.Bridge)?.Addresses.Select(static a => a.Address)
            .FirstOrDefault(a => plan.Own!.Range.Contains(System.Net.IPAddress.Parse(a))) ?? "";
        Dictionary<TunnelEntry, string> wanted = [];
        foreach (PodNode node in plan.Others)
        {
            foreach (TunnelEntry entry in TunnelEntries.Of(node, source))
            {
                wanted.TryAdd(entry, node.Name); // nodes on one machine share a MAC address
            }
        }

        return await ChangeAsync(TunnelEntries.Changes(options.Device, wanted, await ReadAsync(cancellation)), cancellation);
    }

    private async Task<TunnelEntry[]> ReadAsync(CancellationToken cancellation)
    {
        string family = options.Family == IpFamily.V6 ? "-6" : "-4";
        JsonElement forwarding = await IpProgram.ShowAsync("bridge", $"fdb show dev {options.Device}", cancellation);
        JsonElement neighbours = await IpProgram.ShowAsync("ip", $"{family} neigh show dev {options.Device} nud permanent", cancellation);
        return [.. TunnelEntries.Read(forwarding, neighbours,
            await IpProgram.ShowAsync("ip", $"{family} route show dev {options.Device}", cancellation))];
    }

    private static async Task<IReadOnlyList<string>> ChangeAsync(IReadOnlyList<TunnelCommand> changes, CancellationToken cancellation)
    {
        List<string> faults = [];
        foreach (IGrouping<bool, TunnelCommand> program in changes.GroupBy(static c => c.ForBridge).OrderByDescending(static g => g.Key))
        {
            string name = program.Key ? "bridge" : "ip";
            TunnelCommand[] commands = [.. program];
            foreach ((int line, string why) in await IpProgram.RunAsync(name, [.. commands.Select(static c => c.Line)], cancellation))
            {
                TunnelCommand failed = commands[line];
                string whose = failed.Node.Length > 0 ? $"node {failed.Node}: its pods cannot be reached" : "an old entry stays";
                faults.Add($"{whose}: \"{name} {failed.Line}\" failed: {why}; next: {NextStep(why)}");
            }
        }

        return faults;
    }

    private static string NextStep(string why) =>
        why.Contains("Unknown device type", StringComparison.Ordinal) || why.Contains("not supported", StringComparison.Ordinal)
            ? "modprobe vxlan, or start a kernel that has VXLAN devices (CONFIG_VXLAN)"
        : why.Contains("specified VNI already exists", StringComparison.Ordinal)
        ? "another program uses this VXLAN number: give all nodes another --vxlan-id"
        : why.Contains("File exists", StringComparison.Ordinal)
        ? "another program has this route: find it with \"ip route\", and remove it there"
        : why.Contains("not permitted", StringComparison.Ordinal) ? "start this program as root"
        : "this is tried again within a minute";
}
