using System.Net;
using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Network.Firewalls;
using Kapell.Node.Runtime;
using Kapell.Storage;

namespace Kapell.Node.Named;

/// <summary>
/// The network of a named cluster's nodes: a bridge with the server's address, and a veth pair to each worker. Like the pods' bridge, each
/// device and the nftables table are named after the hash of the data folder. If all that is in an isolated node, the host has a
/// bridge and a table of the same names, which lead to that node.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class NodeNetwork(NamedCluster cluster)
{
    private const string Next = "is iproute2 installed, and does no other program manage this interface?";
    private const int VxlanPort = 8472;

    // The prefix br- keeps other clusters from choosing this device's address for their node.
    private string Bridge => "br-k" + cluster.Layout.Id;

    private string Table => $"inet {cluster.Layout.NftTable}-nodes";

    private string InvitedFile => Path.Combine(cluster.Layout.Machine, "invited");

    /// <summary>True if the settings let other machines join a named cluster.</summary>
    public static bool AdmitsGuests(ClusterOptions options) => options.TlsNames.Count > 0 || !options.Runs("cni");

    /// <summary>Opens the ports that other machines need as nodes of an isolated cluster, now and at its later starts.</summary>
    public async Task InviteAsync(ClusterOptions options, CancellationToken stopping)
    {
        DurableFile.WriteText(InvitedFile, "");
        await HostProcess.MustRunAsync("nft", ["-f", "-"], "run the command in the cluster's network namespace", stopping,
            input: GuestRules(options) + "\n");
    }

    /// <returns>The problems with other firewalls, each with the next step.</returns>
    public async Task<IReadOnlyList<string>> EnsureAsync(ClusterOptions options, bool hasWorkers, CancellationToken stopping)
    {
        string[] ranges = DualStack.Items(cluster.NodeRanges(options.NodeIp));
        await IpAsync(null, [.. BridgeCommands(), .. ranges.Select(r => Address(r, 0, Bridge))], stopping);
        await NftAsync(Rules(options, ranges), stopping);
        List<string> faults = [];
        foreach (string range in hasWorkers ? ranges : [])
        {
            faults.AddRange((await FirewallAccess.OpenAsync(Devices(range), mend: true, stopping)).Faults.Select(ProblemException.Inline));
        }

        return faults;
    }

    /// <summary>
    /// Routes the cluster's addresses from the host to its isolated node, and lets that node out by NAT. Only the host and its other
    /// named clusters can open connections to them, apart from <see cref="GuestRules"/>.
    /// </summary>
    /// <param name="host">The host's IPv4 address, in one /24 with <paramref name="node"/>.</param>
    /// <returns>See <see cref="EnsureAsync"/>.</returns>
    public async Task<IReadOnlyList<string>> RouteToAsync(int process, string host, string node, ClusterOptions options, string families,
        CancellationToken stopping)
    {
        await IpAsync(null, BridgeCommands(), stopping);
        await NftAsync($$"""
            add table {{Table}}
            add chain {{Table}} inbound { type filter hook forward priority 0; }
            add rule {{Table}} inbound oifname "{{Bridge}}" ct state established,related accept
            {{GuestRules(options)}}
            add rule {{Table}} inbound oifname "{{Bridge}}" ip daddr {{cluster.NodeRanges(node)}} jump guests
            add rule {{Table}} inbound oifname "{{Bridge}}" iifname != "br-k*" reject
            add chain {{Table}} outbound { type nat hook postrouting priority 100; }
            add rule {{Table}} outbound ip saddr {{node}} oifname != "{{Bridge}}" masquerade
            """, stopping);
        List<string> ofHost = [$"address replace {host}/24 dev {Bridge}", $"route replace {cluster.Block}.0.0/16 via {node}"];
        List<string> ofNode = [$"address replace {node}/24 dev eth0", $"route replace default via {host}"];
        if (DualStack.HasIpv6(families))
        {
            string link = cluster.Ipv6Block + ":300::";
            ofHost.AddRange($"address replace {link}2/64 dev {Bridge} nodad", $"route replace {cluster.Ipv6Block}::/48 via {link}100");
            ofNode.Add($"address replace {link}100/64 dev eth0 nodad");
        }

        await IpAsync(null, [.. HostFacts.HasInterface(CableOf(0)) ? [] : CableCommands(0, process), .. ofHost], stopping);
        await IpAsync(process, ["link set lo up", "link set eth0 up", .. ofNode], stopping);
        UnsyncedFile.WriteText("/proc/sys/net/ipv4/ip_forward", "1");
        return [.. (await FirewallAccess.OpenAsync(Devices(cluster.Block + ".0.0/16"), mend: true, stopping)).Faults
            .Select(ProblemException.Inline)];
    }

    /// <summary>Connects the network namespace of a worker's process.</summary>
    /// <param name="families">A <see cref="DualStack"/> list with the cluster's families.</param>
    public async Task AttachAsync(int worker, int process, string families, CancellationToken stopping)
    {
        string[] ranges = DualStack.Items(cluster.NodeRanges(families));
        await IpAsync(null, CableCommands(worker, process), stopping);
        await IpAsync(process,
        [
            "link set lo up", "link set eth0 up", .. ranges.Select(r => Address(r, worker, "eth0")),
            .. ranges.Select(static r => $"route add default via {Cidr.Address(r, 1)}"),
        ], stopping);
    }

    /// <summary>Deletes a worker's veth pair. The kernel would do so too, but some time after the worker's end.</summary>
    public Task DetachAsync(int worker, CancellationToken stopping) => DeleteAsync(CableOf(worker), stopping);

    public async Task RemoveAsync(CancellationToken stopping)
    {
        // The bridge is created first and deleted last, so no rule exists without it.
        if (HostFacts.HasInterface(Bridge))
        {
            await NftAsync("", stopping);
            await FirewallAccess.CloseAsync(Devices("0.0.0.0/32"), stopping);
            await FirewallAccess.CloseAsync(Devices("::/128"), stopping);
            await DeleteAsync(Bridge, stopping);
        }
    }

    private static string Address(string range, int node, string device) =>
        $"address replace {Cidr.Address(range, (uint)node + 1)}/{range.Split('/')[1]} dev {device}"
        + (DualStack.HasIpv6(range) ? " nodad" : "");

    /// <param name="process">A process in the network namespace to change; null for this one's.</param>
    private static Task<ProcessResult> IpAsync(int? process, string[] commands, CancellationToken stopping)
    {
        string[] line = process is null ? ["ip"] : ["nsenter", $"--net=/proc/{process}/ns/net", "ip"];
        return HostProcess.MustRunAsync(line[0], [.. line[1..], "-batch", "-"], Next, stopping, input: string.Join('\n', commands) + "\n");
    }

    private static async Task DeleteAsync(string device, CancellationToken stopping)
    {
        ProcessResult result = await HostProcess.RunAsync("ip", ["link", "delete", device], stopping);
        if (result.ExitCode != 0 && HostFacts.HasInterface(device))
        {
            throw new UpException($"the interface {device} cannot be deleted: {result.Error.Trim()}", Next);
        }
    }

    /// <summary>Lets the workers out by NAT, and closes the server's ports to other machines unless it has a name for them.</summary>
    private string Rules(ClusterOptions options, string[] ranges)
    {
        ClusterLayout layout = cluster.Layout;
        string own = $"{{ \"lo\", \"{Bridge}\", \"{layout.Bridge}\", \"{layout.Tunnel}\", \"{layout.Tunnel}6\" }}";
        List<string> rules =
        [
            $"add table {Table}", $"add chain {Table} inbound {{ type filter hook input priority 0; }}",
            $"add chain {Table} outbound {{ type nat hook postrouting priority 100; }}",
        ];

        // Another CNI's pods come from interfaces whose names are unknown.
        if (!AdmitsGuests(options) && !layout.IsInNode)
        {
            string ports = $"{{ {options.SecurePort}, {options.EtcdPort}, {options.EtcdPeerPort}, {options.KubeletPort} }}";
            rules.Add($"add rule {Table} inbound iifname != {own} tcp dport {ports} reject with tcp reset");
        }

        foreach (string range in options.Offline ? [] : ranges)
        {
            string family = DualStack.HasIpv6(range) ? "ip6" : "ip";
            rules.Add($"add rule {Table} outbound {family} saddr {range} {family} daddr != {range} oifname != {own} masquerade");
        }

        return string.Join('\n', rules);
    }

    /// <summary>The host's chain with the nodes' ports that other machines reach.</summary>
    private string GuestRules(ClusterOptions options)
    {
        const int WorkerKubelet = 10250, StandardVxlan = 4789, Geneve = 6081;
        List<string> open = options.TlsNames.Count > 0 ? [$"tcp dport {options.SecurePort}"] : [];
        if (AdmitsGuests(options) && File.Exists(InvitedFile))
        {
            int[] ports = [options.SecurePort, options.EtcdPort, options.EtcdPeerPort, options.KubeletPort, WorkerKubelet];
            int[] overlays = options.Runs("cni") ? [VxlanPort] : [VxlanPort, StandardVxlan, Geneve];
            open = [.. ports.Select(static port => $"tcp dport {port}"), .. overlays.Select(static port => $"udp dport {port}")];
        }

        return string.Join('\n',
            [$"add chain {Table} guests", $"flush chain {Table} guests", .. open.Select(port => $"add rule {Table} guests {port} accept")]);
    }

    /// <summary>Replaces the table in one transaction.</summary>
    private Task<ProcessResult> NftAsync(string rules, CancellationToken stopping) => HostProcess.MustRunAsync("nft", ["-f", "-"],
        "is nftables installed?", stopping, input: $"add table {Table}\ndelete table {Table}\n{rules}\n");

    private string[] BridgeCommands()
    {
        string mac = "02:6e:" + string.Join(':', cluster.Layout.Id.Chunk(2).Select(static pair => new string(pair)));
        string[] creation = HostFacts.HasInterface(Bridge) ? [] : [$"link add name {Bridge} address {mac} type bridge"];
        return [.. creation, $"link set {Bridge} up"];
    }

    private string[] CableCommands(int node, int process)
    {
        const int VxlanBytes = 50;
        int mtu = HostFacts.PodMtu(hasIpv6: false) + VxlanBytes;
        string cable = CableOf(node);
        return [$"link add {cable} mtu {mtu} type veth peer name eth0 mtu {mtu} netns {process}", $"link set {cable} master {Bridge} up"];
    }

    private string CableOf(int worker) => $"veth{cluster.Layout.Id}{worker}";

    private PodDevices Devices(string range) => new(Bridge, Bridge, VxlanPort, IPNetwork.Parse(range));
}
