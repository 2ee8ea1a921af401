using System.Net;
using Kapell.Cluster.DataFolder;

namespace Kapell.Node.Runtime;

/// <summary>The files in which libcni and the plugin host-local record each pod's network. Neither flushes them to the disk.</summary>
internal static class CniRecords
{
    /// <summary>libcni's cache, shared by all runtimes of the machine. A file's name starts with its network's.</summary>
    public const string Results = "/var/lib/cni/results";

    public static string NetworkOf(ClusterLayout layout) => "kapell-" + layout.Id;

    /// <summary>
    /// Deletes the records of this cluster that a power cut has left empty. An empty result fails every attempt to stop its sandbox, and an
    /// empty reservation never frees its address. Call it only while the cluster's containerd is stopped.
    /// </summary>
    public static void DeleteEmpty(ClusterLayout layout, string results = Results)
    {
        string network = NetworkOf(layout);
        IEnumerable<FileInfo> addresses = Files(Path.Combine(layout.Cni, "ipam", network), "*")
            .Where(static f => IPAddress.TryParse(f.Name, out _));
        foreach (FileInfo empty in Files(results, network + "-*").Concat(addresses).Where(static f => f.Length == 0))
        {
            empty.Delete();
        }
    }

    /// <summary>Deletes the cached results that are left of a deleted cluster's pods.</summary>
    public static void DeleteResults(ClusterLayout layout) =>
        Array.ForEach(Files(Results, NetworkOf(layout) + "-*"), static file => file.Delete());

    private static FileInfo[] Files(string folder, string pattern) =>
        Directory.Exists(folder) ? new DirectoryInfo(folder).GetFiles(pattern) : [];
}
