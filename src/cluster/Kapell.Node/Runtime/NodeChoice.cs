using Kapell.Cluster.DataFolder;

namespace Kapell.Node.Runtime;

/// <summary>Reads from a data folder which kind of node its starts have chosen, and whose it is.</summary>
internal static class NodeChoice
{
    public const string Auto = "auto", Real = "real", Simulated = "simulated";

    /// <summary>True if the folder's node has run containers, or was about to. Simulating it would report its pods as running.</summary>
    public static bool HasRealNode(ClusterLayout layout) => HasPlacedNode(layout) || File.Exists(layout.PodNetworkFile);

    /// <summary>True if the folder's node has its place, on the host or isolated. After a user's restore it has none yet.</summary>
    public static bool HasPlacedNode(ClusterLayout layout) =>
        Directory.Exists(layout.Containerd) || File.Exists(layout.JoinedFile) || Directory.Exists(layout.Machine)
        || (ClusterLayout.IsRoot && File.Exists(layout.PodNetworkFile));

    public static bool HasSimulatedNode(ClusterLayout layout) => File.Exists(SimulatedMachine.RangeFile(layout)) && !HasRealNode(layout);

    /// <summary>True if the folder's isolated node is this user's. Entering a node runs the scripts in its folder.</summary>
    public static async Task<bool> IsOwnAsync(ClusterLayout layout) =>
        (await HostProcess.RunAsync("test", ["-O", layout.Machine], CancellationToken.None)).ExitCode == 0;

    /// <exception cref="UpException">The folder has another user's isolated node.</exception>
    public static async Task RefuseForeignAsync(ClusterLayout layout)
    {
        if (layout.IsIsolated && !await IsOwnAsync(layout))
        {
            throw new UpException($"the cluster in {layout.DataDir} belongs to another user",
                "the same command as that user" + (ClusterLayout.IsRoot ? ", without sudo" : ", or for root's with sudo"));
        }
    }

    public static bool IsWritable(string file)
    {
        try
        {
            using FileStream probe = new(file, FileMode.Open, FileAccess.Write, FileShare.ReadWrite);
            return true;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return false;
        }
    }
}
