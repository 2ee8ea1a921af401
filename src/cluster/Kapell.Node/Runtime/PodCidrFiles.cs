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

    public IReadOnlyList<(string Range, ClusterLayout Cluster)> Others(ClusterLayout layout)
    {
        List<(string, ClusterLayout)> others = [];
        foreach (string file in Directory.GetFiles(folder).Where(f => Path.GetFileName(f) != "lock" && Path.GetFileName(f) != layout.Id))
        {
            string[] words = File.ReadAllText(file).Trim().Split(' ', 2);
            if (words.Length == 2 && Kept(new ClusterLayout(words[1])) == words[0])
            {
                others.Add((words[0], new ClusterLayout(words[1])));
            }
            else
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
        return File.Exists(file) ? File.ReadAllText(file).Trim() : "";
    }
}
