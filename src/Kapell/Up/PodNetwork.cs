using System.Net;
using System.Net.NetworkInformation;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Node.Runtime;
using Kapell.Traffic.Addresses;

namespace Kapell.Cli.Up;

/// <summary>
/// Chooses the cluster CIDR, and saves it in the data folder. Two clusters on one machine must not share one: both bridges would claim the
/// same route, and one cluster's pods would be unreachable.
/// </summary>
/// <param name="sharesNetwork">Whether a process is in this one's network namespace. Clusters in different ones may share a range.</param>
internal sealed class PodNetwork(ClusterLayout layout, PodCidrFiles book, Func<int, bool> sharesNetwork, TimeProvider time)
{
    private const int First = 244;
    private const int Last = 254;

    /// <param name="wanted">The value of --cluster-cidr; empty to choose automatically.</param>
    /// <exception cref="UpException">The range is in use on this machine.</exception>
    public async Task<string> ChooseAsync(string wanted, CancellationToken stopping)
    {
        using IDisposable alone = await book.LockAsync(time, stopping);
        string kept = PodCidrFiles.Kept(layout) is { Length: > 0 } before ? before
            : File.Exists(SimulatedMachine.RangeFile(layout)) ? File.ReadAllText(SimulatedMachine.RangeFile(layout)).Trim()
            : Directory.Exists(layout.Etcd) ? Default(First) : "";
        string chosen = wanted.Length > 0 ? wanted : kept;
        IReadOnlyList<(string Range, ClusterLayout Cluster)> others = book.Others(layout);
        (string Name, IPAddress Address,
            int Prefix)[] foreign =
            [.. Addresses().Where(a => a.Name != layout.Bridge && !a.Name.StartsWith(layout.Tunnel, StringComparison.Ordinal))];
        foreach ((string name, IPAddress address,
            _) in foreign.Where(a => a.Name.StartsWith(ClusterLayout.BridgePrefix, StringComparison.Ordinal) && Overlap(chosen, a))
                .DistinctBy(static a => a.Name).ToArray())
        {
            if (others.All(o => o.Cluster.Bridge != name || InstanceLock.Holder(o.Cluster) is null)
                && await OrphanedBridge.TryRemoveAsync(name, address, stopping))
            {
                foreign = [.. foreign.Where(f => f.Name != name)];
            }
        }

        if (chosen.Length == 0)
        {
            // Prefer the CIDR of this cluster's bridge, which may be left from a deleted data folder and keeps its address.
            IEnumerable<string> all = Enumerable.Range(First, Last - First + 1).Select(Default)
                .Where(c => !foreign.Any(o => Overlap(c, o)) && !others.Any(o => Overlap(c, o.Range) && Runs(o.Cluster)));

            // When none is free, share the range of a stopped cluster. Those two then cannot run at the same time.
            chosen = all.OrderBy(c => others.Count(o => Overlap(c, o.Range)))
                .ThenByDescending(c => Addresses().Any(a => a.Name == layout.Bridge && Overlap(c, a))).FirstOrDefault()
                ?? throw new UpException($"all ranges from {Default(First)} to {Default(Last)} are in use on this machine",
                    "choose another with --cluster-cidr");
        }
        else if (foreign.FirstOrDefault(o => Overlap(chosen, o)) is { Name: not null } other)
        {
            throw new UpException($"the pods' range {chosen} is in use on this machine: {other.Name} has {other.Address}/{other.Prefix}",
                other.Name.StartsWith("kap", StringComparison.Ordinal)
                    ? "stop that cluster with kapell down, or choose another range with --cluster-cidr for a new cluster"
                    : "choose another with --cluster-cidr");
        }
        else if (others.FirstOrDefault(o => Overlap(chosen, o.Range) && Runs(o.Cluster)) is { Cluster: { } running })
        {
            throw new UpException($"the pods' range {chosen} belongs to the cluster in {running.DataDir}, which runs",
                $"stop it with: kapell down --data-dir {ShellText.Quote(running.DataDir)}; "
                    + "or choose another range with --cluster-cidr for a new cluster");
        }

        book.Write(layout, chosen);
        return chosen;
    }

    private bool Runs(ClusterLayout cluster) => InstanceLock.Holder(cluster) is { } holder && sharesNetwork(holder);

    private static string Default(int second) => $"10.{second}.0.0/16";

    private static IEnumerable<(string Name, IPAddress Address, int Prefix)> Addresses() =>
        NetworkInterface.GetAllNetworkInterfaces().SelectMany(n => n.GetIPProperties().UnicastAddresses
            .Select(a => (n.Name, a.Address, a.PrefixLength)));

    private static bool Overlap(string cidrs, (string Name, IPAddress Address, int Prefix) other) =>
        Overlap(cidrs, other.Prefix > 0 ? $"{other.Address}/{other.Prefix}" : $"{other.Address}");

    /// <summary>True if two lists of CIDRs have an address in common.</summary>
    public static bool Overlap(string a, string b) =>
        Ranges(a).Any(one => Ranges(b).Any(two => one.Contains(two.BaseAddress) || two.Contains(one.BaseAddress)));

    private static IEnumerable<IPNetwork> Ranges(string list) => DualStack.Items(list).Select(AddressRange.Parse).OfType<IPNetwork>();
}
