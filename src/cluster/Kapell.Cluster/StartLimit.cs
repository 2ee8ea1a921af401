using Kapell.Cluster.DataFolder;

namespace Kapell.Cluster;

/// <summary>The time that a server's store or API server may take to start.</summary>
internal static class StartLimit
{
    // The API server reads every object at its start, on a small machine with a slow disk at no more than this rate.
    private const long BytesPerSecond = 2 << 20;

    /// <summary>Returns <c>--ready-timeout</c>, and more for a large store.</summary>
    public static TimeSpan Of(ClusterOptions options)
    {
        DirectoryInfo checkpoints = new(Path.Combine(new ClusterLayout(options.DataDir).Etcd, "member", "snap"));
        long bytes = checkpoints.Exists ? checkpoints.EnumerateFiles().Sum(static file => file.Exists ? file.Length : 0) : 0;
        return options.ReadyTimeout + TimeSpan.FromSeconds(bytes / BytesPerSecond);
    }
}
