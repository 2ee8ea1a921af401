using System.Net;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Node.Runtime;

namespace Kapell.Cli.Up;

/// <summary>Checks the flags that choose a cluster's IP families. <c>--cluster-cidr</c> decides, at the first start and for good.</summary>
internal static class IpFamilies
{
    private const string Pair = "one of each IP family with a comma between";

    /// <summary>The prefix lengths of an IPv6 cluster CIDR, which is cut into at most 65,536 blocks, and of an IPv6 service CIDR.</summary>
    private static readonly (int Min, int Max) PodBits = (Cidr.Ipv6NodeBits - 16, Cidr.Ipv6NodeBits), ServiceBits = (108, 124);

    /// <summary>Writes IPv6 addresses as the API and certificates do, so that texts can be compared. The list must be valid.</summary>
    public static string Canonical(string list) => DualStack.Map(list, static item => !DualStack.HasIpv6(item) ? item
        : item.Contains('/', StringComparison.Ordinal) ? IPNetwork.Parse(item).ToString() : IPAddress.Parse(item).ToString());

    /// <returns>What is wrong with the value of <c>--node-ip</c>, or null.</returns>
    public static string? FaultOfAddresses(string list) => list.Length == 0 ? null
        : !IsPair(list, static a => IPAddress.TryParse(a, out _) && !a.AsSpan().ContainsAny('[', '%'))
            ? $"this is not an IP address, or {Pair}"
        : DualStack.Items(list).Select(IPAddress.Parse).Any(static a => a.IsIPv6LinkLocal || a.IsIPv6Multicast || a.IsIPv4MappedToIPv6
            || a.Equals(IPAddress.IPv6Any)) ? "an IPv6 address of a node must be global or unique local" : null;

    public static string? FaultOfPodRanges(string list) => FaultOfRanges(list, PodBits, "10.244.0.0/16,fd00:10:244::/56");

    public static string? FaultOfServiceRanges(string list) => FaultOfRanges(list, ServiceBits, "10.96.0.0/12,fd00:10:96::/112");

    /// <summary>Checks that the settings of a start agree with each other, and with the families that the folder's cluster has.</summary>
    /// <returns>Pod CIDRs in the cluster's families; empty for IPv4 with a range that is still to be chosen.</returns>
    /// <exception cref="UpException">The settings disagree.</exception>
    public static string Check(ClusterOptions options)
    {
        ClusterLayout layout = new(options.DataDir);
        string kept = PodCidrFiles.Kept(layout), pods = options.ClusterCidr.Length > 0 ? options.ClusterCidr : kept;
        string families = DualStack.Families(pods), before = DualStack.Families(kept);
        if (families != before && (Directory.Exists(layout.Etcd) || File.Exists(layout.PodRangeFile)))
        {
            throw new UpException($"--cluster-cidr has {families}, but the cluster in {layout.DataDir} has {before}. That cannot change, "
                + "because the pod CIDRs of its nodes and the primary addresses of its services are immutable",
                "leave the flag out; or make a new cluster with another --data-dir"
                + (kept.Length > 0 ? "" : $". For a store from a snapshot, write its cluster's ranges into {layout.PodNetworkFile}"));
        }

        if (options.ServiceCidr.Length > 0 && DualStack.Families(options.ServiceCidr) != families)
        {
            throw new UpException($"--service-cidr has {DualStack.Families(options.ServiceCidr)}, but the pods have {families}",
                "give --cluster-cidr and --service-cidr the same IP families, in the same order");
        }

        if (options.SimulatedNodes + options.SimulatedNodesMax > 0 && DualStack.HasIpv6(DualStack.Primary(pods)))
        {
            throw new UpException("--simulated-nodes have only IPv4 addresses, and this cluster's primary family is IPv6",
                "leave the flag out; or make a new cluster whose --cluster-cidr begins with an IPv4 range");
        }

        _ = NodeAddresses.Choose(pods, options.NodeIp, static range => range); // refuses an address of another family
        return pods;
    }

    private static string? FaultOfRanges(string list, (int Min, int Max) bits, string example) => list.Length == 0 ? null
        : !IsPair(list, static r => IPNetwork.TryParse(r, out _)) ? $"this is not a CIDR, or {Pair}; write it like {example}"
        : DualStack.Find(list, "::") is { } six && IPNetwork.Parse(six).PrefixLength is var length
            && (length < bits.Min || length > bits.Max) ? $"the IPv6 range must be from /{bits.Min} to /{bits.Max}" : null;

    private static bool IsPair(string list, Func<string, bool> isValid) =>
        list.Split(',') is var items && items.All(isValid) && items.DistinctBy(DualStack.HasIpv6).Count() == items.Length;
}
