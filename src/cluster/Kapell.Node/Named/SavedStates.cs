using System.Globalization;
using Kapell.Base;
using Kapell.Cluster;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Servers;
using Kapell.Node.Images;
using Kapell.Storage;

namespace Kapell.Node.Named;

/// <summary>
/// The saved states of a named cluster, each a backup with volumes. A reset unpacks one beside the running cluster, stops the cluster, and
/// commits by a rename. Before the rename nothing is lost, and after it any start finishes the reset.
/// </summary>
internal sealed class SavedStates(NamedCluster cluster, TimeProvider time) : IStartExtension
{
    public const string DefaultName = "saved";
    private const UnixFileMode OwnerOnly = DurableFile.Private | UnixFileMode.UserExecute;

    public IEnumerable<string> Names =>
        ClusterBackup.List(Folder).Select(static f => Path.GetFileNameWithoutExtension(f.Name)).Where(ClusterCatalog.IsName).Reverse();

    /// <summary>Is told every few seconds how far the volumes have come.</summary>
    public Action<string>? Progress { get; init; }

    private ClusterLayout Layout => cluster.Layout;

    private string Folder => Path.Combine(Layout.DataDir, "states");

    private ClusterLayout Staged => new(Path.Combine(Folder, "staged"));

    private ClusterLayout Committed => new(Path.Combine(Folder, "committed"));

    public Task<BackupFacts> SaveAsync(string state, int etcdPort, CancellationToken stopping)
    {
        string file = FileOf(state);
        RefuseIfNotResettable();
        Directory.CreateDirectory(Folder);
        PrivateFile.SetMode(Folder, OwnerOnly); // a reset unpacks the store here
        return new ClusterBackup(Layout, time) { Progress = Progress }.SaveAsync(file, etcdPort, withVolumes: true, stopping);
    }

    /// <summary>The file of a state.</summary>
    /// <exception cref="UpException">The cluster has no such state.</exception>
    public FileInfo Get(string state)
    {
        if (!File.Exists(FileOf(state)))
        {
            throw new UpException($"{cluster.Name} has no state \"{state}\"; it has {string.Join(", ", Names.DefaultIfEmpty("none"))}",
                $"name one that it has; kapell save {cluster.Name} STATE makes one");
        }

        return new FileInfo(FileOf(state));
    }

    /// <summary>Proves that a state is this cluster's, and that the cluster can go back to it.</summary>
    /// <exception cref="UpException">The cluster cannot.</exception>
    public BackupFacts Check(string state)
    {
        RefuseIfNotResettable();
        (BackupFacts facts, ClusterState keys) = ClusterBackup.ReadHead(Get(state).FullName, BackupPhrase.Ensure(Layout));
        if (!keys.HasKeysOf(ClusterState.Read(Layout)))
        {
            throw new UpException($"the state \"{state}\" has other keys than {cluster.Name} has now, so its Secrets could not be read",
                $"kapell restore --name {cluster.Name} {FileOf(state)} --only NAMESPACE brings back its objects");
        }

        return facts;
    }

    /// <summary>Unpacks a state, which finds any damage. The cluster may run meanwhile.</summary>
    /// <param name="peerUrl">The peer URL of the cluster's store.</param>
    /// <param name="acceptsDamage">True does without the damaged volumes; false refuses them.</param>
    public async Task StageAsync(string state, string nodeName, string peerUrl, bool acceptsDamage, TextWriter output)
    {
        BackupFacts facts = Check(state);
        FolderTree.Delete(Staged.DataDir);
        Directory.CreateDirectory(Staged.Volumes);
        PrivateFile.SetMode(Staged.Volumes, OwnerOnly);
        string snapshot = Path.Combine(Staged.DataDir, "store.db");
        VolumeRestore volumes = new(Staged.Volumes, new VolumeProgress(time, Progress));
        ClusterBackup.Extract(FileOf(state), BackupPhrase.Ensure(Layout), snapshot, volumes);
        volumes.Report(output);
        if (volumes.HasLocalFault)
        {
            FolderTree.Delete(Staged.DataDir);
            throw new UpException($"nothing was changed, because the volumes above cannot be unpacked in {Folder}",
                "a reset needs room for the present files and the saved ones; make room or mend the disk, then reset again");
        }

        if (volumes.Faults.Count > 0 && !acceptsDamage)
        {
            FolderTree.Delete(Staged.DataDir);
            throw new UpException($"nothing was changed, because the state \"{state}\" cannot bring back the volumes above",
                $"choose another state; or add --{ClusterBackup.AcceptDamageFlag}, which loses all files of those volumes");
        }

        // Each reset begins above all earlier revisions, so that the watches of running tools list again.
        string counter = Path.Combine(Folder, "revision");
        long last = File.Exists(counter) ? long.Parse(await File.ReadAllTextAsync(counter), CultureInfo.InvariantCulture) : 0;
        last = Math.Max(last, Layout.Record.Read().MarksAfter); // a restore has raised the revision too
        long next = Math.Max(last, facts.Revision) + StoreRestore.RevisionBump;
        DurableFile.WriteText(counter, $"{next}");
        await StoreRestore.RunAsync(snapshot, Staged.Etcd, nodeName, peerUrl, next - facts.Revision);
    }

    /// <summary>Replaces the cluster's data with the staged state. The caller has stopped all nodes, and locked the data folder.</summary>
    public void Commit()
    {
        Finish();
        DurableFile.Rename(Staged.DataDir, Committed.DataDir);
        Finish();
    }

    public Task PrepareAsync(CancellationToken stopping)
    {
        Finish();
        return Task.CompletedTask;
    }

    private void RefuseIfNotResettable()
    {
        if (Layout.Record.Read().HasPeers())
        {
            throw new UpException($"{cluster.Name} has several servers, and saved states are for one", "kapell backup --help");
        }

        foreach (string folder in new[] { Layout.Volumes, Layout.Etcd })
        {
            if (new DirectoryInfo(folder).LinkTarget is { } linked)
            {
                throw new UpException($"{folder} leads to {linked}, and a reset replaces nothing outside the cluster's folder",
                    $"use kapell backup; or create the cluster on that disk with {ClusterCatalog.Variable}, without --local-volumes-dir");
            }
        }
    }

    private void Finish()
    {
        if (!Directory.Exists(Committed.DataDir))
        {
            return;
        }

        foreach ((string next, string current) in new[] { (Committed.Etcd, Layout.Etcd), (Committed.Volumes, Layout.Volumes) })
        {
            if (Directory.Exists(next))
            {
                FolderTree.Delete(current);
                DurableFile.Rename(next, current);
            }
        }

        if (Platform.IsLinux)
        {
            Array.ForEach([Layout, .. Worker.Of(cluster).Select(static w => w.Data)], NodeCatchUp.ForgetPods);
        }

        // The store has a new id, and the start marks in it are older than this disk's.
        Layout.Record.Write(Layout.Record.Read() with { Store = 0, Member = 0, MarksAfter = 0, HasRun = false });
        FolderTree.Delete(Layout.History);
        FolderTree.Delete(Committed.DataDir);
    }

    private string FileOf(string state)
    {
        if (!ClusterCatalog.IsName(state))
        {
            throw new FlagException($"\"{state}\" is not a state's name: use lower case letters, digits and inner dashes");
        }

        return Path.Combine(Folder, state + ClusterBackup.Ending);
    }
}
