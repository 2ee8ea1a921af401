using System.Runtime.Versioning;
using Kapell.Client;
using Kapell.Component;
using Kapell.Kubelet.LocalPath;
using Kapell.Kubelet.Runtime;
using Kapell.Kubelet.Trees;
using Kapell.Machinery;
using Kapell.Storage;

namespace Kapell.Kubelet.Server;

/// <summary>
/// New files for some local-path volumes. No volume gets its new folder before all have lost their former ones, and no pod starts on a
/// missing folder. So an interruption never leaves a pod with files of two moments.
/// </summary>
/// <param name="root">The folder of all volumes.</param>
/// <param name="client">Null on a node without an API server.</param>
[SupportedOSPlatform("linux")]
internal sealed class VolumeReplacement(string root, string node, KubeClient? client, PodFreezer freezer, TimeProvider time) : IDisposable
{
    private readonly Dictionary<string, TreeBuilder> _builders = [];

    /// <summary>Builds a volume in its folder of <see cref="ReceivingFolders"/>, which the caller has taken.</summary>
    /// <returns>How the files differ from the entries; null if they do not.</returns>
    public string? Build(string volume, IEnumerable<TreeEntry> entries)
    {
        TreeBuilder builder = _builders[volume] = new TreeBuilder(ReceivingFolders.PathOf(root, volume));
        builder.Build(entries);
        return builder.Shortfall.Summary;
    }

    /// <param name="hold">The volumes' <see cref="VolumeHold"/>, with which their files are set aside. Null: they must have none.</param>
    /// <exception cref="IOException">The caller has lost its hold, or a pod still uses the files.</exception>
    public async Task CommitAsync(string? hold, CancellationToken cancellation)
    {
        if (hold is not null)
        {
            _builders.Values.First().Sync(); // so that the volumes are without folders only for a moment
            List<KubeObject> held = [];
            foreach (string volume in _builders.Keys)
            {
                held.Add(await FindUnusedAsync(volume, hold, cancellation));
            }

            held.ForEach(SetAside);
        }

        foreach (string volume in _builders.Keys)
        {
            VolumeFolder.Vacate(FolderOf(volume));
        }

        foreach ((string volume, TreeBuilder builder) in _builders)
        {
            builder.Commit(FolderOf(volume));
        }
    }

    public void Dispose()
    {
        foreach (TreeBuilder builder in _builders.Values)
        {
            builder.Dispose();
        }
    }

    private string FolderOf(string volume) => Path.Combine(root, volume);

    private async Task<KubeObject> FindUnusedAsync(string volume, string hold, CancellationToken cancellation)
    {
        KubeObject? current = client is null ? null : await client.FindAsync(Resources.PersistentVolumes, new("", volume), cancellation);
        if (current is null || VolumeHold.Of(current) != hold)
        {
            throw new IOException("another command has taken the volume over");
        }

        if (freezer.CompanionsOf(volume) is not [])
        {
            throw new IOException("a pod uses the volume");
        }

        if (MountTable.AtOrBelow(FolderOf(volume)) is [var mount, ..])
        {
            throw new IOException($"{mount} is a mount point; unmount it first");
        }

        return current;
    }

    private void SetAside(KubeObject volume)
    {
        if (!VolumeFolder.HasFiles(FolderOf(volume.Name)))
        {
            return;
        }

        bool isOwn = VolumeHold.NodesOf(volume).Contains(node);
        string mark = isOwn ? DeletedVolumes.Rewound : DeletedVolumes.Replaced;
        if (!isOwn && VolumeFolder.MayBeOnlyPlace(root, volume, node))
        {
            VolumeFolder.SetAside(root, volume.Name);
        }
        else if (!new DeletedVolumes(root).TryKeep(volume.Name, mark, time.GetUtcNow() + DeletedVolumes.UsualKeep))
        {
            throw new IOException("the disk is too full to set the volume's files aside");
        }
    }
}
