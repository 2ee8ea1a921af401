using Kapell.Cluster.DataFolder;

namespace Kapell.Node.Named;

/// <summary>A worker node of a named cluster, which runs on a machine inside this one.</summary>
/// <param name="Number">Counts from 1.</param>
internal sealed record Worker(NamedCluster Cluster, int Number)
{
    public string Name => Cluster.NodeName(Number);

    public string Folder => Path.Combine(Cluster.Layout.DataDir, "workers", $"{Number}");

    public string Disk => Path.Combine(Folder, "disk");

    /// <summary>The worker's data folder as this machine sees it.</summary>
    public ClusterLayout Data => new(Path.Combine(Disk, "data"));

    /// <summary>The workers that have ever been started.</summary>
    public static Worker[] Of(NamedCluster cluster) =>
        [.. Enumerable.InfiniteSequence(1, 1).Select(n => new Worker(cluster, n)).TakeWhile(static w => Directory.Exists(w.Folder))];
}
