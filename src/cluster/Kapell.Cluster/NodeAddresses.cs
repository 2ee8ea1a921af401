using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;

namespace Kapell.Cluster;

/// <summary>Chooses a node's addresses: one for each IP family of its cluster, as a <see cref="DualStack"/> list.</summary>
internal static class NodeAddresses
{
    /// <param name="ranges">CIDRs in the cluster's families.</param>
    /// <param name="given">The value of <c>--node-ip</c>.</param>
    /// <param name="detect">Returns the address for a range whose family <paramref name="given"/> lacks; null if there is none.</param>
    /// <exception cref="UpException">An address is of a family that the cluster lacks, or the machine lacks one.</exception>
    public static string Choose(string ranges, string given, Func<string, string?> detect)
    {
        string families = DualStack.Families(ranges);
        if (Array.Find(DualStack.Items(given), a => !families.Contains(DualStack.FamilyOf(a), StringComparison.Ordinal)) is { } foreign)
        {
            throw new UpException($"--node-ip {foreign} is an {DualStack.FamilyOf(foreign)} address, and the cluster has only {families}",
                $"give an {families} address; the --cluster-cidr of a new cluster chooses its families");
        }

        return DualStack.Map(ranges, range => DualStack.Find(given, range) ?? detect(range)
            ?? throw new UpException($"the cluster has {families}, and this machine has no {DualStack.FamilyOf(range)} address",
                "give the machine one that the other nodes reach"));
    }

    /// <summary>The addresses of a joining machine: by default those of the interface that leads to the server.</summary>
    /// <param name="source">Returns the source address towards the server.</param>
    public static string OfJoining(string ranges, ClusterOptions options, Func<string> source) => Choose(ranges, options.NodeIp, range =>
    {
        bool isIpv6 = DualStack.HasIpv6(range);
        return HostFacts.AddressOf(options.NodeInterface, isIpv6: isIpv6) ?? HostFacts.AddressBeside(source(), isIpv6);
    });
}
