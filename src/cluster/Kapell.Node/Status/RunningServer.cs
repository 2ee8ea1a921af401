using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Node.Named;
using Kapell.Storage;

namespace Kapell.Node.Status;

/// <summary>Lets a command run operations beside the server that runs on a data folder.</summary>
internal static class RunningServer
{
    /// <summary>Reads the ready file of a running server, and throws if the folder has none.</summary>
    public static ReadyState Of(ClusterLayout layout)
    {
        if (!Directory.Exists(layout.DataDir))
        {
            throw new UpException($"{layout.DataDir} holds no cluster", "name its folder with --data-dir, or make one with kapell up");
        }

        _ = FolderNames.Find(layout.DataDir, "*"); // throws without access, so that a hidden lock is not taken for none
        if (InstanceLock.Holder(layout) is null)
        {
            throw new UpException($"no kapell runs on {layout.DataDir}", $"kapell up {NamedCluster.FlagOf(layout)}");
        }

        ReadyState? facts = ReadyState.Read(layout.ReadyFile);
        if (facts?.Server is { } elsewhere)
        {
            throw new UpException($"this machine has joined the cluster at {elsewhere}",
                "run the command on one of that cluster's servers");
        }

        return facts ?? throw new UpException("the cluster is starting, and not ready yet", $"try again in a moment; see {layout.Logs}");
    }

    public static OperationRunner Runner(ClusterLayout layout, ReadyState ready, TimeProvider time, Action<string> say) => new(
        new ClusterOptions
        {
            DataDir = layout.DataDir,
            NodeName = ready.NodeName,
            EtcdPort = ready.EtcdPort,
            SecurePort = ready.SecurePort,
        }, time, say);
}
