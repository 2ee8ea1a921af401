using System.Globalization;
using System.Runtime.Versioning;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Storage;

namespace Kapell.Node.Runtime;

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

    public const string Sysctls = "/proc/sys/net/bridge", BridgeFilter = Sysctls + "/bridge-nf-call-iptables";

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

    [SupportedOSPlatform("linux")]
    public static async Task EnsureAsync(string name, string podRange, ClusterOptions options, CancellationToken stopping)
    {
        Ipv6Forwarding? ipv6 = DualStack.HasIpv6(podRange) ? Ipv6Forwarding.OfMachine : null;
        await (ipv6?.CheckAsync(stopping) ?? Task.CompletedTask);
        if (!await HasFilterAsync(stopping))
        {
            throw new UpException("this kernel does not pass bridged packets to netfilter, so services would not answer between "
                + "pods", "modprobe br_netfilter");
        }

        if (!HostFacts.HasInterface(name))
        {
            // A bridge without a MAC address of its own takes its ports' lowest. Pods would send to the old one for up to a minute.
            string mac = "02:6b:" + string.Join(':', name[^8..].Chunk(2).Select(static c => new string(c)));
            await IpAsync(["link", "add", "name", name, "address", mac, "type", "bridge"], stopping);
        }

        ipv6?.Enable(name);
        EnableFilters(Sysctls);
        await IpAsync(["link", "set", name, "up"], stopping);

        // Clusters on one machine may share a service CIDR, so each route gets its own metric. It is deleted with its bridge.
        string metric = (100 + (Convert.ToInt32(name[^4..], 16) % 900)).ToString(CultureInfo.InvariantCulture);
        foreach (string own in DualStack.Items(podRange))
        {
            (string gateway, bool isIpv6) = (options.GatewayOf(own), DualStack.HasIpv6(own));
            string prefix = options.Runs("cni") ? own[(own.IndexOf('/', StringComparison.Ordinal) + 1)..] : isIpv6 ? "128" : "32";
            await IpAsync(["address", "replace", $"{gateway}/{prefix}", "dev", name, .. isIpv6 ? (string[])["nodad"] : []], stopping);
            foreach (string range in DualStack.Items(options.ServiceCidr).Append(SimulatedPods).Where(r => DualStack.HasIpv6(r) == isIpv6))
            {
                await IpAsync(["route", "replace", range, "dev", name, "src", gateway, "metric", metric], stopping);
            }

            if (!isIpv6)
            {
                UnsyncedFile.WriteText("/proc/sys/net/ipv4/ip_forward", "1");
            }
        }
    }

    /// <summary>
    /// Finds what another program has undone of <see cref="EnsureAsync"/>, as a reload of the sysctls or of the network does. A bridge
    /// loses its routes when it goes down, is deleted or loses its address.
    /// </summary>
    /// <returns>Null if nothing.</returns>
    public static string? FindDamage(string name, string podRange)
    {
        const string SimulatedPodsInHex = "000000F0";
        bool hasIpv4 = DualStack.Items(podRange).Any(static range => !DualStack.HasIpv6(range));
        bool hasRoute = hasIpv4
            ? File.ReadLines("/proc/net/route").Any(line => line.StartsWith($"{name}\t{SimulatedPodsInHex}", StringComparison.Ordinal))
            : File.ReadLines("/proc/net/ipv6_route").Any(line => line.EndsWith(name, StringComparison.Ordinal));
        if (!hasRoute)
        {
            return $"the pods' bridge {name} was down or gone";
        }

        string[] switches = [.. Directory.GetFiles(Sysctls, "bridge-nf-call-ip*tables"), .. DualStack.Items(podRange)
            .Select(static range => DualStack.HasIpv6(range) ? "/proc/sys/net/ipv6/conf/all/forwarding" : "/proc/sys/net/ipv4/ip_forward")];
        return Array.Find(switches, static file => File.ReadAllText(file).Trim() == "0") is { } off ? $"{off} was 0" : null;
    }

    /// <returns>Null unless a pod's device is down, or has left the bridge.</returns>
    public static string? FindLoosePod(ClusterLayout layout)
    {
        const string Devices = "/sys/class/net";
        string[] loose = !Directory.Exists(Devices) ? []
            : [.. new DirectoryInfo(Devices).GetDirectories("veth*").Where(IsLoose).Select(static device => device.Name)];
        string? own = loose.Length == 0 ? null : CniRecords.HostDevices(layout).FirstOrDefault(loose.Contains);
        return own is null ? null : $"{own} was down, or had left the pods' bridge";
    }

    /// <summary>Plugs the running pods into a bridge that was created again.</summary>
    public static async Task ReconnectAsync(ClusterLayout layout, CancellationToken stopping)
    {
        foreach (string device in CniRecords.HostDevices(layout).Where(HostFacts.HasInterface))
        {
            try
            {
                await IpAsync(["link", "set", device, "master", layout.Bridge, "up"], stopping);
                await IpAsync(["link", "set", device, "type", "bridge_slave", "hairpin", "on"], stopping);
            }
            catch (CommandFailedException) when (!HostFacts.HasInterface(device))
            {
                // Its pod has ended meanwhile.
            }
        }
    }

    /// <summary>Passes bridged packets of both IP families to netfilter: pods of an IPv4 cluster have link-local addresses too.</summary>
    /// <param name="sysctls">The folder of the bridge's sysctls. A kernel without IPv6 lacks that family's file.</param>
    public static void EnableFilters(string sysctls)
    {
        foreach (string file in Directory.GetFiles(sysctls, "bridge-nf-call-ip*tables"))
        {
            UnsyncedFile.WriteText(file, "1");
        }
    }

    /// <summary>Deletes the bridge. Stop its pods first, or they lose their network.</summary>
    public static async Task RemoveAsync(string name, CancellationToken stopping)
    {
        if (HostFacts.HasInterface(name))
        {
            await IpAsync(["link", "delete", name], stopping);
        }
    }

    private static bool IsLoose(DirectoryInfo device)
    {
        const int Up = 1; // IFF_UP
        try
        {
            return !Directory.Exists(Path.Combine(device.FullName, "brport"))
                || (Convert.ToInt32(File.ReadAllText(Path.Combine(device.FullName, "flags")).Trim(), 16) & Up) == 0;
        }
        catch (IOException)
        {
            return false; // The device has just been deleted.
        }
    }

    private static Task<ProcessResult> IpAsync(string[] arguments, CancellationToken stopping) =>
        HostProcess.MustRunAsync("ip", arguments, "is iproute2 installed, and does no other program manage this interface?", stopping);
}
