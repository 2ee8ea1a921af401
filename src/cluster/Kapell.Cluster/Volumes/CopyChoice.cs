using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Component;
using Kapell.Core.Pods;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.LocalPath;
using Kapell.Kubelet.Trees;
using Kapell.Lifecycle;
using Kapell.Machinery;
using Kapell.Storage.Backups;

namespace Kapell.Cluster.Volumes;

/// <summary>Chooses the files that stand in for the volume of a lost node.</summary>
[SupportedOSPlatform("linux")]
internal sealed class CopyChoice(KubeClient client, ClusterLayout layout, LostNodes nodes, TimeProvider time)
{
    /// <summary>More than the copies of two servers differ by at the shortest period.</summary>
    private static readonly TimeSpan MuchNewer = TimeSpan.FromMinutes(2);

    /// <summary>How far a node's clock may be behind a server's.</summary>
    private static readonly TimeSpan SkewMax = TimeSpan.FromMinutes(10);

    private readonly VolumeCopies _copies = new(layout, time);

    /// <inheritdoc cref="VolumeMover.Server"/>
    public required string Server { get; init; }

    /// <inheritdoc cref="VolumeMover.Progress"/>
    public Action<string>? Progress { get; init; }

    /// <summary>A sentence for each reason why the pods may not get their newest files. Only a person can confirm those.</summary>
    public List<string> Doubts { get; } = [];

    /// <summary>The node with the folder of each claim for which <see cref="SavedCopy.Restored"/> was chosen.</summary>
    public Dictionary<LocalClaim, string> Keepers { get; } = [];

    /// <param name="lost">The claims of the group whose node is lost.</param>
    /// <param name="allowsEmpty">See <see cref="VolumeMover.AllowsEmpty"/>.</param>
    public async Task<Dictionary<LocalClaim, SavedCopy>> FindAsync(IReadOnlyList<LocalClaim> lost,
        IReadOnlyDictionary<LocalClaim, KubeObject> volumes, ClaimGroup group, bool allowsEmpty, CancellationToken stopping)
    {
        Dictionary<LocalClaim, SavedCopy> chosen = [];
        foreach (LocalClaim claim in lost)
        {
            await NoteDeletionAsync(claim, stopping);
            if (await FindKeeperAsync(claim, volumes[claim], stopping) is { } keeper)
            {
                (Keepers[claim], chosen[claim]) = (keeper, SavedCopy.Restored);
            }
            else
            {
                chosen[claim] = await FindCopyAsync(claim, volumes[claim], group, allowsEmpty, stopping);
            }
        }

        // A killed move has delivered only some claims. Their files would be newer than the copies of the others.
        bool isMixed = new VolumeMove(group, Server, chosen).IsMixed;
        foreach (LocalClaim claim in lost.Where(claim => isMixed && Keepers.ContainsKey(claim)))
        {
            if (VolumeHold.Of(volumes[claim]) is not null && _copies.Of(claim.Volume).Any())
            {
                chosen[claim] = await FindCopyAsync(claim, volumes[claim], group, allowsEmpty, stopping);
                Keepers.Remove(claim);
            }
        }

        foreach ((LocalClaim claim, string keeper) in Keepers.Where(kept => kept.Value != Server))
        {
            if (SavedCopy.Best(_copies.Of(claim.Volume), Timeline.End) is { } copy)
            {
                Doubts.Add($"the folder volumes/{claim.Volume} on {keeper} may be older than this server's copy of "
                    + $"{copy.Describe(time.GetUtcNow())}. To take the copy, move that folder away");
            }
        }

        return chosen;
    }

    /// <summary>Only the lost node's pod keeps a deleted claim alive, and the move ends that pod.</summary>
    private async Task NoteDeletionAsync(LocalClaim claim, CancellationToken stopping)
    {
        ObjectKey key = ClaimGroup.KeyOf(claim.Name);
        if (await client.FindAsync(Resources.PersistentVolumeClaims, key, stopping) is { IsDeleting: true })
        {
            Doubts.Add($"the claim {key} is being deleted, so its workload may start on an EMPTY one. To keep its files, scale the "
                + $"workload to 0 first, and run afterwards: kapell restore --at {KubeTime.Format(time.GetUtcNow())} "
                + $"--only {key.Namespace}/pvc/{key.Name}. {ClaimGroup.ScalingCaveat}");
        }
    }

    /// <summary>Finds a node that has the volume's folder, as after a killed move, or a restore of the cluster to before a move.</summary>
    private async Task<string?> FindKeeperAsync(LocalClaim claim, KubeObject volume, CancellationToken stopping)
    {
        SavedCopy? best = SavedCopy.Best(_copies.Of(claim.Volume), await FindLastTrueCopyTimeAsync(claim.Node, stopping));
        if (VolumeFolder.HasFiles(Path.Combine(layout.Volumes, claim.Volume)) && (best is null || HasFileAfter(claim, best.Time)))
        {
            return Server;
        }

        // The target of an unfinished move is listed among the old copies too.
        bool isHeld = VolumeHold.Of(volume) is not null;
        return (await nodes.FindFoldersAsync(claim, stopping))
            .Find(node => node != Server && (isHeld || !VolumeHold.HasOldCopyOn(volume, node)));
    }

    private async Task<SavedCopy> FindCopyAsync(
        LocalClaim claim, KubeObject volume, ClaimGroup group, bool allowsEmpty, CancellationToken stopping)
    {
        DateTimeOffset until = await FindLastTrueCopyTimeAsync(claim.Node, stopping);
        SavedCopy? best = SavedCopy.Best(_copies.Of(claim.Volume), until);

        // A claim without copies must not get files that are older than those of its pod's other claims.
        SavedCopy? rival = best ?? SavedCopy.Best(group.Claims.SelectMany(other => _copies.Of(other.Volume)), until);
        if (await FindFilesAsync(claim, volume, rival, until, stopping) is { } copy && !IsOutdatedNote(copy))
        {
            return copy;
        }

        return allowsEmpty || (await CopyPeriod.ListAsync(client, stopping)).GetValueOrDefault(claim.Name)?.IsNever == true
            ? SavedCopy.Empty
            : throw new UpException($"{claim.Node} does not answer, and this server has no copy of the claim {claim.Name}",
                $"start {claim.Node}; or try a server that kapell volumes names; or, with a backup or bucket that has its files: "
                    + $"kapell remove {claim.Node} --abandon-volumes, then kapell restore SOURCE --only "
                    + $"{claim.Name.Replace("/", "/pvc/", StringComparison.Ordinal)}. "
                    + $"With kapell remove {claim.Node} --move-volumes --abandon-volumes, the claim starts empty");
    }

    /// <summary>A claim that was empty long ago says nothing about today, so only its owner may let it start empty.</summary>
    private bool IsOutdatedNote(SavedCopy copy) =>
        copy.IsOnlyNote && time.GetUtcNow() - copy.Time > (2 * BackupSettings.Of(layout).Every) + SkewMax;

    /// <summary>Chooses between this server's copies and the folder that the volume's last move has left on its former node.</summary>
    private async Task<SavedCopy?> FindFilesAsync(
        LocalClaim claim, KubeObject volume, SavedCopy? rival, DateTimeOffset until, CancellationToken stopping)
    {
        if (await FindLeftAsync(claim, volume, rival, stopping) is { } newest)
        {
            return newest;
        }

        try
        {
            SavedCopy? copy = FindReadable(claim, until, stopping);
            return copy?.Damage is not null && await FindLeftAsync(claim, volume, copy, stopping) is { } left
                ? left with { Damage = copy.Damage } : copy;
        }
        catch (UpException e)
        {
            if (await FindLeftAsync(claim, volume, rival: null, stopping) is { } left)
            {
                return left with { Damage = e.Why };
            }

            throw;
        }
    }

    /// <returns>Null also if the folder is not newer than <paramref name="rival"/>.</returns>
    private async Task<SavedCopy?> FindLeftAsync(LocalClaim claim, KubeObject volume, SavedCopy? rival, CancellationToken stopping)
    {
        DateTimeOffset now = time.GetUtcNow();
        if (VolumeHold.LastMoveOf(volume) is not var (node, moved) || node == claim.Node
            || (rival is not null && (rival.Time >= moved || moved > now + SkewMax))
            || await client.FindAsync(Resources.Nodes, new ObjectKey("", node), stopping) is null)
        {
            return null;
        }

        if ((await nodes.AskAsync(node, stopping)).Disk is null)
        {
            if (now - moved < DeletedVolumes.UsualKeep + DeletedVolumeSweeper.Grace)
            {
                Doubts.Add($"{node} may have {claim.Name} as of its move, {SavedCopy.AgeOf(moved, now)} ago, and does not answer");
            }

            return null;
        }

        // A folder that was set aside before the move has older files.
        long until = (moved + DeletedVolumes.UsualKeep - SkewMax).ToUnixTimeSeconds();
        KeptFolder? kept = (await new NodeVolumes(client, layout, time).ListKeptAsync(node, stopping))
            .Where(folder => folder.Deleted is { Claim: DeletedVolumes.Replaced } own && own.Volume == claim.Volume && own.Until >= until)
            .MaxBy(static folder => folder.Deleted.Number);
        return kept is null ? null
            : new SavedCopy(claim.Volume, moved, IsWhole: true, static _ => []) { LeftOn = (node, kept), Measure = _ => kept.Bytes };
    }

    private SavedCopy? FindReadable(LocalClaim claim, DateTimeOffset until, CancellationToken stopping)
    {
        try
        {
            return SavedCopy.Readable(_copies.Of(claim.Volume), until,
                copy => new VolumeProgress(time, Progress).Follow("checking a copy of " + claim.Name, copy.Read(layout.DataDir), stopping));
        }
        catch (InvalidDataException e)
        {
            string repository = SavedCopy.Best(_copies.Of(claim.Volume), until)?.Repository ?? "";
            throw new UpException($"this server's copies of {claim.Name} are damaged: {e.Message}",
                $"start {claim.Node}; or try a server that kapell volumes names; or, with a backup or bucket that has its files, remove "
                    + $"the node, and then kapell restore SOURCE --only {claim.Name.Replace("/", "/pvc/", StringComparison.Ordinal)}"
                    + (!Directory.Exists(repository) ? ""
                        : $". For the intact files, with the recovery phrase as the password: restic -r {ShellText.Quote(repository)} "
                            + $"restore latest --tag claim:{claim.Name} --target {ShellText.Quote(layout.Volumes)}. Delete the files that "
                            + $"it reports, which are incomplete. Then kapell remove {claim.Node} --move-volumes takes the others"));
        }
    }

    /// <summary>A node at a lost one's address answers for it, so the copies since that loss only repeat its own folder.</summary>
    private async Task<DateTimeOffset> FindLastTrueCopyTimeAsync(string lost, CancellationToken stopping)
    {
        KubeObject? node = await client.FindAsync(Resources.Nodes, new ObjectKey("", lost), stopping);
        return node is not null && await nodes.FindSuccessorAsync(lost, stopping) is not null
            && KubeTime.TryParse(node.Condition("Ready").Text("lastTransitionTime"), out DateTimeOffset since) ? since : Timeline.End;
    }

    /// <summary>True if this server's folder of a volume was written after a time, as when only its node's name has changed.</summary>
    private bool HasFileAfter(LocalClaim claim, DateTimeOffset since) => TreeWalker.Read(layout.Volumes, claim.Volume).OfType<FileEntry>()
        .Any(file => file.Source is { } open
            && FileCalls.StatusOf(open).Changed / FileTime.NanosecondsPerSecond > since.ToUnixTimeSeconds());

    /// <summary>Finds the copies on other running servers that are much newer than those chosen on this one.</summary>
    public async Task<List<PlacedCopy>> FindNewerAsync(Dictionary<LocalClaim, SavedCopy> chosen, string server, CancellationToken stopping)
    {
        List<PlacedCopy> newer = [];
        foreach (ClaimReport report in chosen.Count == 0 ? [] : await CopyReports.ListAsync(client, layout, server, own: [], stopping))
        {
            IEnumerable<PlacedCopy> others = !chosen.TryGetValue(report.Claim, out SavedCopy? own) ? []
                : report.Copies.Where(copy => copy.Place != CopyReports.Bucket && copy.Time - own.Time > MuchNewer);
            foreach (PlacedCopy copy in others)
            {
                if ((await client.FindAsync(Resources.Nodes, new ObjectKey("", copy.Place), stopping))?.IsReady() == true)
                {
                    newer.Add(copy);
                    break;
                }
            }
        }

        return newer;
    }
}
