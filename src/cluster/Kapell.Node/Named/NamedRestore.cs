using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Storage;

namespace Kapell.Node.Named;

/// <summary>Fits a whole backup to a new named cluster.</summary>
internal sealed class NamedRestore(NamedCluster cluster, string server)
{
    private const string Nodes = "/registry/minions/";

    /// <summary>The backup's nodes that become this cluster's workers, because they have their names.</summary>
    public IReadOnlyList<string> Workers { get; private set; } = [];

    /// <summary>Finds the <see cref="Workers"/>, and deletes the Nodes that will not come back, so that their pods are replaced.</summary>
    /// <returns>The names of the deleted Nodes.</returns>
    public string[] AdoptNodes(string snapshot)
    {
        string[] names = [.. BackupReplay.Digests(snapshot).Keys.Where(static key => key.StartsWith(Nodes, StringComparison.Ordinal))
            .Select(static key => key[Nodes.Length..])];
        Workers = [.. Enumerable.InfiniteSequence(1, 1).Select(cluster.NodeName).TakeWhile(name => names.Contains(name))];
        string[] lost = [.. names.Except([server, .. Workers])];
        BackupReplay.Run(snapshot, lost.ToDictionary(static name => Nodes + name, static byte[]? (_) => null));
        return lost;
    }

    /// <summary>Saves the cluster's own ports in place of the backup's, and its workers. A real node becomes an isolated one.</summary>
    public void SaveSettings()
    {
        KeptFlags saved = new(cluster.Layout);
        Dictionary<string, string> flags = new(saved.Read()) { ["workers"] = $"{Workers.Count}" };
        foreach ((string flag, int port) in cluster.Ports)
        {
            flags[flag] = $"{port}";
        }

        // The following flags name the original cluster's addresses, and would open this machine's ports to the network.
        flags.Remove("virtual-ip");
        flags.Remove("tls-san");
        flags.Remove("hosting-domain");
        saved.Write(flags);
        if (File.Exists(cluster.Layout.PodNetworkFile) && Environment.IsPrivilegedProcess && OperatingSystem.IsLinux())
        {
            Directory.CreateDirectory(cluster.Layout.Machine, DurableFile.Private | UnixFileMode.UserExecute);
            Directory.CreateDirectory(Path.Combine(cluster.Layout.Machine, "disk"));
        }
    }
}
