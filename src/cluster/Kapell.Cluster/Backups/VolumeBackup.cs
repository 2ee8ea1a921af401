using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Kubelet.Trees;
using Kapell.Lifecycle;

namespace Kapell.Cluster.Backups;

/// <summary>Adds the local-path volumes of this server and of other nodes to a backup. A volume that fails costs only itself.</summary>
[SupportedOSPlatform("linux")]
internal sealed class VolumeBackup(VolumeSections sections, ClusterLayout layout, VolumeProgress progress, TimeProvider time)
{
    private readonly HashSet<string> _silentNodes = [];

    /// <summary>A line for each volume whose files are missing or incomplete.</summary>
    public List<string> LeftOut { get; } = [];

    /// <summary>See <see cref="BackupFacts.LacksClaims"/>.</summary>
    public bool LacksClaims { get; private set; }

    /// <param name="cluster">See <see cref="ClusterBackup.Cluster"/>.</param>
    public async Task WriteAsync((KubeClient Client, string Server)? cluster, CancellationToken stopping)
    {
        LocalClaim[] claims = cluster is null ? [] : await ListAsync(cluster.Value.Client, stopping);
        LocalClaim[] remote = [.. claims.Where(claim => claim.Node != cluster?.Server)];
        string[] own = !Directory.Exists(layout.Volumes) ? [] : [.. Directory.GetFileSystemEntries(layout.Volumes)
            .Select(static path => Path.GetFileName(path)).Where(static name => !VolumeRestore.IsWorkFolder(name))];
        LocalClaim[] missing = [.. claims.Except(remote).ExceptBy(own, static claim => claim.Volume)];
        foreach (LocalClaim claim in missing)
        {
            Lack($"{claim}", "its folder is missing");
        }

        VolumeSection[] table = [.. remote.Select(static claim => new VolumeSection(claim.Volume, claim.Node)),
            .. own.Order(StringComparer.Ordinal).Select(static volume => new VolumeSection(volume, null)),
            .. missing.Select(static claim => new VolumeSection(claim.Volume, null))];
        sections.WriteTable(table);

        // A restore may have left a stale folder of another node's volume here, which must not stand in for the current one.
        HashSet<string> fetched = [];
        for (int i = 0; i < remote.Length; i++)
        {
            if (await FetchAsync(table[i], remote[i], new NodeVolumes(cluster!.Value.Client, layout, time), stopping) is { } row)
            {
                table[i] = row;
                fetched.Add(row.Volume);
            }
        }

        for (int i = remote.Length; i < remote.Length + own.Length; i++)
        {
            string volume = table[i].Volume;
            string title = claims.FirstOrDefault(claim => claim.Volume == volume)?.ToString() ?? $"the volume {volume}";
            table[i] = fetched.Contains(volume) ? table[i] : AddOwn(table[i], title, stopping);
        }

        sections.WriteTable(table);
    }

    private async Task<LocalClaim[]> ListAsync(KubeClient client, CancellationToken stopping)
    {
        try
        {
            return [.. (await LocalClaims.ListAsync(client, stopping)).Where(static claim => claim.IsProvisioned)];
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            LeftOut.Add($"the backup lacks the volumes of other nodes, which cannot be listed: {Polling.Reason(e)}");
            LacksClaims = true;
            return [];
        }
    }

    /// <returns>Null if the node has not delivered the volume.</returns>
    private async Task<VolumeSection?> FetchAsync(VolumeSection row, LocalClaim claim, NodeVolumes nodes, CancellationToken stopping)
    {
        string fault = "the node does not answer";
        try
        {
            if (!_silentNodes.Contains(claim.Node))
            {
                VolumeContent content = await nodes.ReadAsync(claim, tree => row = Add(row, $"{claim}", tree, stopping), stopping);
                if (content != VolumeContent.Missing)
                {
                    return row;
                }

                fault = "its folder is missing";
            }
        }
        catch (OperationCanceledException) when (!stopping.IsCancellationRequested)
        {
            _silentNodes.Add(claim.Node);
        }
        catch (Exception e) when (TreeArchive.IsFault(e) || Polling.IsTransient(e, stopping))
        {
            fault = Polling.Reason(e);
        }

        Lack($"{claim}", fault);
        return null;
    }

    private VolumeSection AddOwn(VolumeSection row, string title, CancellationToken stopping)
    {
        try
        {
            return Add(row, title, TreeWalker.Read(layout.Volumes, row.Volume), stopping);
        }
        catch (Exception e) when (TreeArchive.IsFault(e))
        {
            if (!Path.Exists(Path.Combine(layout.Volumes, row.Volume)))
            {
                return row; // The provisioner has deleted the volume since it was listed.
            }

            Lack(title, e.Message);
            return row with { HasFailed = true };
        }
    }

    private VolumeSection Add(VolumeSection row, string title, IEnumerable<TreeEntry> entries, CancellationToken stopping)
    {
        Shortfall shortfall = new();
        long names = 0;
        IEnumerable<TreeEntry> Counted()
        {
            foreach (TreeEntry entry in progress.Follow($"saving {title}", entries, stopping))
            {
                names += entry is FolderEnd or Omission ? 0 : 1;
                if (entry is Omission omission)
                {
                    shortfall.Add(omission.Reason);
                }

                yield return entry;
            }
        }

        long offset = sections.Append(Counted(), stopping);
        if (shortfall.Summary is { } reason)
        {
            // An administrator who has replaced a volume by a link is warned, but the backup does not fail for it.
            bool isOwnLink = row.Node is null && new FileInfo(Path.Combine(layout.Volumes, row.Volume)).LinkTarget is not null;
            Lack(title, reason, fails: !isOwnLink);
        }

        return row with { Offset = offset, HasFiles = names > 1, HasFailed = shortfall.Summary is not null };
    }

    private void Lack(string title, string reason, bool fails = true)
    {
        LeftOut.Add(VisibleText.Line($"the backup lacks files of {title}: {reason}"));
        LacksClaims |= fails;
    }
}
