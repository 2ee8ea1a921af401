using System.Globalization;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Storage;

namespace Kapell.Cli.Node;

/// <summary>
/// Creates the bridge of a node's pods before the first pod starts. The cluster's DNS server listens on its address, and the service CIDR
/// is routed to it, so that service traffic never leaves by the default route.
/// </summary>
internal static class PodBridge
{
    /// <summary>
    /// The reserved range from which simulated pods get their addresses. It is routed to the bridge, so that its traffic stays on the
    /// machine.
    /// </summary>
    private const string SimulatedPods = "240.0.0.0/4";

    private const string BridgeFilter = "/proc/sys/net/bridge/bridge-nf-call-iptables";

    /// <summary>Loads <c>br_netfilter</c> if necessary. Without it, replies between pods on one bridge skip the reverse NAT.</summary>
    /// <returns>False if the kernel lacks it.</returns>
    public static async Task<bool> HasFilterAsync(CancellationToken stopping)
    {
        if (!File.Exists(BridgeFilter) && HostProcess.Find("modprobe") is { } modprobe)
        {
            await HostProcess.RunAsync(modprobe, ["br_netfilter"], stopping);
        }

        return File.Exists(BridgeFilter);
    }

    public static async Task EnsureAsync(string name, string podRange, ClusterOptions options, CancellationToken stopping)
    {
        (string gateway, string serviceCidr) = (options.GatewayOf(podRange), options.ServiceCidr);
        string prefix = options.Runs("cni") ? podRange[(podRange.IndexOf('/', StringComparison.Ordinal) + 1)..] : "32";
        if (!HostFacts.HasInterface(name))
        {
            await IpAsync(["link", "add", "name", name, "type", "bridge"], stopping);
        }

        await IpAsync(["address", "replace", $"{gateway}/{prefix}", "dev", name], stopping);
        await IpAsync(["link", "set", name, "up"], stopping);
        // Clusters on one machine may share a service CIDR, so each route gets its own metric. It is deleted with its bridge.
        string metric = (100 + (Convert.ToInt32(name[^4..], 16) % 900)).ToString(CultureInfo.InvariantCulture);
        foreach (string range in (string[])[serviceCidr, SimulatedPods])
        {
            await IpAsync(["route", "replace", range, "dev", name, "src", gateway, "metric", metric], stopping);
        }

        UnsyncedFile.WriteText("/proc/sys/net/ipv4/ip_forward", "1");
        if (!await HasFilterAsync(stopping))
        {
            throw new UpException("this kernel does not pass bridged packets to netfilter, so services would not answer between "
                + "pods", "modprobe br_netfilter");
        }

        UnsyncedFile.WriteText(BridgeFilter, "1");
    }

    /// <summary>Deletes the bridge. Stop its pods first, or they lose their network.</summary>
    public static async Task RemoveAsync(string name, CancellationToken stopping)
    {
        if (HostFacts.HasInterface(name))
        {
            await IpAsync(["link", "delete", name], stopping);
        }
    }

    private static Task<ProcessResult> IpAsync(string[] arguments, CancellationToken stopping) =>
        HostProcess.MustRunAsync("ip", arguments, "is iproute2 installed, and does no other program manage this interface?", stopping);
}
