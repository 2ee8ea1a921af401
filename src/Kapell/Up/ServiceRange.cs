using System.Globalization;
using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Storage;
using Kapell.Traffic.Addresses;

namespace Kapell.Cli.Up;

/// <summary>
/// Chooses the service CIDR: a range in which this machine has no address and no route, kept for the cluster's lifetime. Clusters on one
/// machine may share it, because each translates only its own pods' traffic.
/// </summary>
internal static class ServiceRange
{
    /// <summary>The preferred service CIDR, which is also that of all clusters from releases without a choice.</summary>
    private const string First = "10.96.0.0/12";

    private const string Resolver = "/etc/resolv.conf", RouteTable = "/proc/net/route";

    // No candidate overlaps the automatic cluster CIDRs (10.244.0.0 to 10.254.255.255).
    private static readonly string[] Candidates =
    [
        First, .. Enumerable.Range(7, 8).Select(static i => $"10.{i * 16}.0.0/12"),
        .. Enumerable.Range(20, 12).Select(static i => $"172.{i}.0.0/16"), "192.168.128.0/17", "198.18.0.0/15",
        .. Enumerable.Range(96, 4).Select(static i => $"fd00:10:{i}::/112"),
    ];

    /// <param name="layout">The cluster's folder.</param>
    /// <param name="wanted">The value of --service-cidr; empty to choose automatically.</param>
    /// <param name="networks">The machine's networks; see <see cref="Networks"/>.</param>
    /// <param name="pods">The pod CIDRs, whose IP families the services get; empty for IPv4.</param>
    /// <returns>The range, and a warning if it overlaps a network; otherwise that is empty.</returns>
    /// <exception cref="UpException">All candidate ranges are in use.</exception>
    public static (string Range, string Fault) Choose(ClusterLayout layout, string wanted,
        IReadOnlyList<(IPNetwork Range, string Device)> networks, string pods = "")
    {
        string file = layout.ConfFile("service-cidr");
        string kept = File.Exists(file) ? File.ReadAllText(file).Trim('\0').Trim() : Directory.Exists(layout.Etcd) ? First : "";
        string range = wanted.Length > 0 ? wanted : DualStack.Map(pods, like => DualStack.Find(kept, like)
            ?? Candidates.FirstOrDefault(c => DualStack.HasIpv6(c) == DualStack.HasIpv6(like) && Overlapping(c, networks).Device is null)
                ?? throw new UpException("this machine has addresses in or routes to all ranges that services usually get",
                    "choose one that nothing else needs with --service-cidr"));
        if (range != kept)
        {
            Directory.CreateDirectory(layout.Conf);
            DurableFile.WriteText(file, range + "\n", DurableFile.Public);
        }

        // A machine may use its own cluster's DNS server.
        (IPNetwork other, string? device) = Overlapping(range, [.. networks.Where(static n => n.Device != Resolver)]);
        return (range, device is null ? ""
            : $"the services' range {range} overlaps {other} on {device}, so this machine and its pods may not reach machines there\n" +
            "  next: kapell up with another --data-dir makes a new cluster that takes a free range; or choose one with --service-cidr "
                + "before the first start");
    }

    /// <summary>The interface of the default route with the lowest metric, if it has an IPv4 address; otherwise null.</summary>
    public static string? DefaultInterface() => File.Exists(RouteTable) && DefaultInterface(File.ReadAllText(RouteTable)) is { } name
        && HostFacts.AddressOf(name) is not null ? name : null;

    /// <param name="table">The content of <c>/proc/net/route</c>.</param>
    internal static string? DefaultInterface(string table) => table.Split('\n').Skip(1).Select(static l => l.Split('\t'))
        .Where(static c => c.Length > 7 && Hex(c[7]) == 0).MinBy(static c => long.Parse(c[6], CultureInfo.InvariantCulture))?[0];

    /// <summary>
    /// The networks that this machine is in or has a route to, without those of clusters and without the default route. Its DNS servers
    /// count too: in a pod, that is a service of the outer cluster.
    /// </summary>
    public static IReadOnlyList<(IPNetwork Range, string Device)> Networks() =>
    [
        .. NetworkInterface.GetAllNetworkInterfaces().SelectMany(static n => n.GetIPProperties().UnicastAddresses
            .Select(static a => AddressRange.Parse($"{a.Address}/{a.PrefixLength}")).OfType<IPNetwork>().Select(r => (r, n.Name)))
            .Where(IsForeign),
        .. File.Exists(RouteTable) ? Routes(File.ReadAllText(RouteTable)) : [],
        .. OptionalFile.ReadLines(Resolver).Select(static l => l.Split(' ', '\t'))
            .Select(static w => w is ["nameserver", .., var last] && IPAddress.TryParse(last, out IPAddress? server) ? server : null)
            .Where(static a => a?.AddressFamily == AddressFamily.InterNetwork).Select(static a => (new IPNetwork(a!, 32), Resolver)),
    ];

    /// <param name="table">The content of <c>/proc/net/route</c>, with addresses in host byte order.</param>
    internal static IEnumerable<(IPNetwork Range, string Device)> Routes(string table) =>
        table.Split('\n').Skip(1).Select(static l => l.Split('\t'))
        .Where(static c => c.Length > 7).Select(static c => (Range(Hex(c[1]), uint.PopCount(Hex(c[7]))), c[0])).Where(IsForeign);

    private static bool IsForeign((IPNetwork Range, string Device) network) => network.Range.PrefixLength > 0
        && !network.Device.StartsWith(ClusterLayout.BridgePrefix, StringComparison.Ordinal)
        && !network.Device.StartsWith(ClusterLayout.TunnelPrefix, StringComparison.Ordinal);

    private static (IPNetwork Range, string? Device) Overlapping(string range, IReadOnlyList<(IPNetwork Range, string Device)> networks) =>
        networks.FirstOrDefault(n => PodNetwork.Overlap(range, n.Range.ToString()));

    private static uint Hex(string text) =>
        System.Buffers.Binary.BinaryPrimitives.ReverseEndianness(uint.Parse(text, NumberStyles.HexNumber, CultureInfo.InvariantCulture));

    private static IPNetwork Range(uint address, long bits)
    {
        byte[] first = new byte[4];
        System.Buffers.Binary.BinaryPrimitives.WriteUInt32BigEndian(first, bits == 0 ? 0 : address & (uint.MaxValue << (int)(32 - bits)));
        return new IPNetwork(new IPAddress(first), (int)bits);
    }
}
