using Kapell.Cluster.DataFolder;
using Kapell.Storage;

namespace Kapell.Node.Runtime;

/// <summary>
/// A random id in a cluster's folder. A process in another mount namespace can have the same paths on its command line but belong to
/// another cluster; comparing the id through <c>/proc/PID/root</c> tells them apart.
/// </summary>
internal static class ClusterMark
{
    public static void Ensure(ClusterLayout layout)
    {
        if (!File.Exists(FileOf(layout)))
        {
            DurableFile.WriteText(FileOf(layout), Guid.NewGuid().ToString("n"), DurableFile.Public);
        }
    }

    public static bool Exists(ClusterLayout layout) => Read(FileOf(layout)).Length > 0;

    /// <returns>True if the process sees this same folder. Also true for clusters of older releases, which have no id.</returns>
    public static bool IsOf(ClusterLayout layout, int pid) => Read(FileOf(layout)) == Read($"/proc/{pid}/root{FileOf(layout)}");

    private static string FileOf(ClusterLayout layout) => Path.Combine(layout.Containerd, "mark");

    private static string Read(string file)
    {
        try
        {
            return File.ReadAllText(file);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return ""; // the file is missing, or the process has exited
        }
    }
}
