using System.Net;
using Kapell.Base;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Node.Runtime;

namespace Kapell.Cli.Up;

/// <summary>Guards the ranges of pods and Services, which a data folder saves and which its objects' addresses depend on.</summary>
internal static class FixedRanges
{
    /// <summary>Refuses ranges that overlap, or that differ from those of the folder's cluster. A range may only grow at its end.</summary>
    /// <exception cref="FlagException">A range is refused.</exception>
    public static void Check(ClusterOptions options)
    {
        ClusterLayout layout = new(options.DataDir);
        string podsFile = File.Exists(layout.PodNetworkFile) ? layout.PodNetworkFile : SimulatedMachine.RangeFile(layout);
        bool isFounded = IsFounded(layout);
        string? keptPods = isFounded ? Compare("cluster-cidr", options.ClusterCidr, podsFile) : null;
        string? keptServices = isFounded ? Compare("service-cidr", options.ServiceCidr, ServicesFile(layout)) : null;
        string? pods = options.ClusterCidr.Length > 0 ? options.ClusterCidr : keptPods;
        string? services = options.ServiceCidr.Length > 0 ? options.ServiceCidr : keptServices;
        if (pods is not null && services is not null && (pods, services) != (keptPods, keptServices) && PodNetwork.Overlap(pods, services))
        {
            string flag = pods == keptPods ? "service-cidr" : "cluster-cidr";
            throw new FlagException($"--{flag}: the ranges of pods ({pods}) and Services ({services}) overlap");
        }
    }

    /// <summary>Deletes the ranges of a first start that failed before it made a store, so that they end with their settings.</summary>
    public static void ForgetUnused(ClusterLayout layout)
    {
        if (File.Exists(ServicesFile(layout)) && !IsFounded(layout) && InstanceLock.Holder(layout) is null)
        {
            File.Delete(ServicesFile(layout));
            File.Delete(SimulatedMachine.RangeFile(layout));
            File.Delete(layout.PodNetworkFile);
        }
    }

    private static string ServicesFile(ClusterLayout layout) => layout.ConfFile("service-cidr");

    /// <summary>True if the folder has, had or is getting a store, or is a node of some cluster.</summary>
    private static bool IsFounded(ClusterLayout layout) => Directory.Exists(layout.Etcd) || File.Exists(layout.PodRangeFile)
        || File.Exists(layout.JoinedFile) || File.Exists(layout.ConfFile(Lifecycle.RecordFile.Name));

    /// <returns>The saved range; null without one.</returns>
    private static string? Compare(string flag, string wanted, string file)
    {
        if (!File.Exists(file))
        {
            return null;
        }

        string kept = File.ReadAllText(file).Trim();
        if (wanted.Length > 0 && !DualStack.Items(kept).All(range => Extends(DualStack.Find(wanted, range), range)))
        {
            throw new FlagException($"--{flag}={wanted}: this cluster has {kept}, and its objects have their addresses from that. "
                + $"Leave the setting out. If {kept} is not the store's range, correct {file}");
        }

        return kept;
    }

    private static bool Extends(string? wanted, string kept) =>
        IPNetwork.TryParse(wanted, out IPNetwork wider) && IPNetwork.TryParse(kept, out IPNetwork range)
        && wider.BaseAddress.Equals(range.BaseAddress) && wider.PrefixLength <= range.PrefixLength;
}
