using Kapell.Cluster.DataFolder;
using Kapell.Storage;

namespace Kapell.Node.Runtime;

/// <summary>
/// The registry of the cluster CIDRs on this machine, with one file per cluster, running or not. An entry is valid while the cluster's own
/// folder has the same CIDR.
/// </summary>
internal sealed class PodCidrFiles(string folder)
{
    public static string DefaultFolder => Path.Combine(ClusterLayout.ClusterDataDir, "pod-ranges");

    /// <summary>Locks the registry while a CIDR is chosen and saved, so that clusters that start concurrently get different ones.</summary>
    public async Task<IDisposable> LockAsync(TimeProvider time, CancellationToken stopping)
    {
        Directory.CreateDirectory(folder);
        while (true)
        {
            try
            {
                return new FileStream(Path.Combine(folder, "lock"), FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.None);
            }
            catch (IOException) when (!stopping.IsCancellationRequested)
            {
                await Task.Delay(TimeSpan.FromMilliseconds(20), time, stopping); // another start holds the lock briefly
            }
        }
    }

    public void Write(ClusterLayout layout, string range)
    {
        Directory.CreateDirectory(layout.Conf);
        DurableFile.WriteText(layout.ConfFile("cluster-cidr"), range + "\n", DurableFile.Public);
        UnsyncedFile.WriteText(Path.Combine(folder, layout.Id), $"{range} {layout.DataDir}\n");
    }

    /// <summary>Lists the registered clusters. Unlike <see cref="Others"/> it changes nothing, so any user may call it.</summary>
    public IEnumerable<ClusterLayout> Clusters() =>
        from file in Directory.Exists(folder) ? Directory.GetFiles(folder) : []
        where Path.GetFileName(file) != "lock"
        let words = Read(file).Split(' ', 2)
        where words.Length == 2 && File.Exists(new ClusterLayout(words[1]).PodNetworkFile)
        select new ClusterLayout(words[1]);

    public void Forget(ClusterLayout layout) => FolderTree.Delete(Path.Combine(folder, layout.Id));

    public IReadOnlyList<(string Range, ClusterLayout Cluster)> Others(ClusterLayout layout)
    {
        List<(string, ClusterLayout)> others = [];
        foreach (string file in Directory.GetFiles(folder).Where(f => Path.GetFileName(f) != "lock" && Path.GetFileName(f) != layout.Id))
        {
            string[] words = Read(file).Split(' ', 2);
            if (words.Length == 2 && Kept(new ClusterLayout(words[1])) == words[0])
            {
                others.Add((words[0], new ClusterLayout(words[1])));
            }
            else if (words.Length == 2) // an empty file is being written
            {
                File.Delete(file); // stale: the cluster was deleted or has another CIDR
            }
        }

        return others;
    }

    /// <summary>The CIDR that a cluster has saved; empty before its first start.</summary>
    public static string Kept(ClusterLayout layout)
    {
        string file = layout.ConfFile("cluster-cidr");
        return File.Exists(file) ? Read(file) : "";
    }

    private static string Read(string file)
    {
        try
        {
            return File.ReadAllText(file).Trim();
        }
        catch (IOException e) when (e is FileNotFoundException or DirectoryNotFoundException)
        {
            return ""; // another command has just deleted the cluster
        }
    }
}
