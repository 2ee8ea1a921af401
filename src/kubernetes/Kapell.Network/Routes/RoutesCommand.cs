using System.Net;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Component;
using Kapell.Network.Firewalls;
using Kapell.Network.Proxy;
using Microsoft.Extensions.Logging;

namespace Kapell.Network.Routes;

/// <summary><c>kapell routes</c>: connects the pods of all nodes through a VXLAN overlay.</summary>
public static class RoutesCommand
{
    private const int DeviceNameMax = 15; // the kernel's IFNAMSIZ minus 1
    private const int VxlanIdMax = (1 << 24) - 1;

    /// <summary>
    /// Runs the route controller until <paramref name="stopping"/> is cancelled. Returns the exit code: 2 if it cannot start. The routes
    /// stay, so that connections survive a restart.
    /// </summary>
    public static async Task<int> RunAsync(
        IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output, CancellationToken stopping)
    {
        FlagSet flags = new("kapell routes",
            "Makes the pods of all nodes reach each other, through VXLAN. Runs on each node. Needs root, iproute2 and nftables.");
        FlagValue<string> kubeconfig = flags.String("kubeconfig", "",
            "Path of the kubeconfig for the API server. The user needs to list and watch nodes.");
        FlagValue<string> hostname = flags.String("hostname-override", "", "The node's name; empty for the machine's.");
        FlagValue<string> device = flags.String("device", "vxlan-kapell",
            "Name of the VXLAN device, at most 15 characters. That for IPv6 has a 6 appended.");
        FlagValue<string> bridge = flags.String("bridge", "", "The bridge of this node's pods.");
        FlagValue<string> cluster = flags.String("cluster-cidr", "", "The cluster's pod CIDR, or one of each IP family.");
        FlagValue<string> table = flags.String("nft-table", "kapell-routes", "Name of the table that holds the packet rules.");
        FlagValue<bool> masquerade = flags.Bool("masquerade", true, "Packets of pods that leave the cluster get the node's address.");
        FlagValue<int> port = flags.Int("vxlan-port", 8472,
            "The UDP port at which nodes send each other the packets of pods. The same on all nodes.");
        FlagValue<int> id = flags.Int("vxlan-id", 1, "The VXLAN network identifier (VNI). The same on all nodes.");
        flags.Examples.Add("kapell routes --kubeconfig=/etc/kubernetes/kubelet.conf --bridge=cni0 --cluster-cidr=10.244.0.0/16");
        return await ComponentCommand.RunAsync(flags, args, output, async () =>
        {
            if (!Platform.IsLinux)
            {
                throw new FlagException("routes between pods need Linux");
            }

            RouteOptions[] families = Array.ConvertAll(RangesOf(cluster.Value), range => new RouteOptions
            {
                NodeName = (hostname.Value.Length > 0 ? hostname.Value : Environment.MachineName).ToLowerInvariant(),
                ClusterRange = range, Device = DeviceName("device", PodDevices.TunnelOf(device.Value, IpFamily.Of(range))),
                Bridge = DeviceName("bridge", bridge.Value), Table = TableName(table.Value),
                Masquerade = masquerade.Value,
                VxlanPort = Number("vxlan-port", port.Value, ushort.MaxValue), VxlanId = Number("vxlan-id", id.Value, VxlanIdMax),
            });
            if (kubeconfig.Value.Length == 0)
            {
                throw new FlagException("--kubeconfig is needed: the API server that knows the nodes");
            }

            using KubeClient client = new(Kubeconfig.LoadRestConfig(kubeconfig.Value).WithUserAgent("kapell-routes"), time, logs);
            InformerFactory informers = new(client, time, new Prng(seed), logs);
            ILogger log = logs.CreateLogger("Kapell.Network.Routes");
            NftProgram nft = new();
            RouteController[] controllers =
                [.. families.Select(options => new RouteController(informers, nft, new Tunnel(options), options, time, log))];
            await ComponentCommand.RunPartsAsync(stopping,
            [
                informers.RunAsync, .. controllers.Select<RouteController, Func<CancellationToken, Task>>(static c => c.RunAsync),
                ending => new RulesetWatch(log).RunAsync(change => Array.ForEach(controllers, c => c.Heard(change)), ending),
            ]);
        });
    }

    private static IPNetwork[] RangesOf(string text) =>
        text.Split(',') is var items && items.All(static r => IPNetwork.TryParse(r, out _))
            && items.DistinctBy(IpFamily.Of).Count() == items.Length ? Array.ConvertAll(items, IPNetwork.Parse)
        : throw new FlagException(text.Length == 0 ? "--cluster-cidr is needed: the cluster's pod CIDR"
            : $"--cluster-cidr: \"{text}\" is not one range, or one of each IP family, such as 10.244.0.0/16,fd00:10:244::/56");

    private static string DeviceName(string flag, string name) =>
        name.Length is > 0 and <= DeviceNameMax && name.All(static c => char.IsAsciiLetterOrDigit(c) || c is '-' or '_' or '.')
            && name is not ("." or "..") ? name
        : throw new FlagException(
            $"--{flag}: \"{name}\" is not the name of a network device: 1 to {DeviceNameMax} letters, digits, dots, dashes and "
                + $"underscores");

    private static string TableName(string name) =>
        name.Length is > 0 and < 128 && char.IsAsciiLetter(name[0]) && name.All(static c => char.IsAsciiLetterOrDigit(c) || c is '-' or '_')
            ? name
        : throw new FlagException(
            $"--nft-table: \"{name}\" is not the name of a table: a letter, then letters, digits, dashes and underscores");

    private static int Number(string flag, int value, int max) =>
        value >= 1 && value <= max ? value : throw new FlagException($"--{flag}: {value} is not between 1 and {max}");
}
