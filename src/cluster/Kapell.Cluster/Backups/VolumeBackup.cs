using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Restic;
using Kapell.Cluster.Servers;
using Kapell.Component;
using Kapell.Kubelet.LocalPath;
using Kapell.Kubelet.Trees;
using Kapell.Lifecycle;
using Kapell.Machinery;

namespace Kapell.Cluster.Backups;

/// <summary>
/// Adds the local-path volumes of this server and of other nodes to a backup. A kubelet copies the volumes of its pods, because it can
/// pause those. A copy that fails costs only its own volumes.
/// </summary>
/// <param name="sections">Null for <see cref="CopyBetweenBackupsAsync"/>.</param>
[SupportedOSPlatform("linux")]
internal sealed class VolumeBackup(VolumeSections? sections, ClusterLayout layout, VolumeProgress progress, TimeProvider time)
{
    private readonly HashSet<string> _silentNodes = [];
    private readonly HashSet<string> _apart = []; // the volumes whose group has failed
    private readonly Dictionary<string, ClaimUsers> _users = []; // by namespace

    /// <summary>The rows of the volumes that are dealt with, by name. Their nodes are not filled in.</summary>
    private readonly Dictionary<string, VolumeSection> _saved = [];
    private readonly HashSet<string> _unwanted = [];
    private LocalClaim[] _claims = [];
    private LocalClaim[]? _bound; // listed at the first need
    private string? _server;
    private KubeClient? _client;

    /// <summary>Null puts the files into the backup itself.</summary>
    public VolumeRepository? Repository { get; init; }

    /// <summary>True for one of the server's own backups, whose full copies must leave the <see cref="CopyRoom"/>.</summary>
    public bool SparesDisk { get; init; }

    /// <summary>The backup's file name.</summary>
    public string Name { get; init; } = "";

    /// <inheritdoc cref="ClusterBackup.NeedsPeriod"/>
    public bool NeedsPeriod { get; init; }

    /// <summary>A line for each volume whose files are missing, incomplete or not of one moment.</summary>
    public List<string> LeftOut { get; } = [];

    /// <summary>See <see cref="BackupFacts.LacksClaims"/>.</summary>
    public bool LacksClaims { get; private set; }

    /// <param name="cluster">See <see cref="ClusterBackup.Cluster"/>.</param>
    /// <param name="parts">Shares the table, and is written before the volumes.</param>
    public async Task WriteAsync((KubeClient Client, string Server)? cluster, PartBackup parts, CancellationToken stopping)
    {
        (_claims, _server) = (cluster is null ? [] : await ListAsync(cluster.Value.Client, stopping), cluster?.Server);
        _client = cluster?.Client;
        NodeVolumes? nodes = cluster is null ? null : new(cluster.Value.Client, layout, time);
        LocalClaim[] remote = [.. _claims.Where(claim => claim.Node != _server)];
        string[] own = !Directory.Exists(layout.Volumes) ? [] : [.. Directory.GetFileSystemEntries(layout.Volumes)
            .Select(static path => Path.GetFileName(path)).Where(IsWanted)];
        LocalClaim[] missing = [.. _claims.Except(remote).ExceptBy(own, static claim => claim.Volume)];
        foreach (LocalClaim claim in missing)
        {
            Lack($"{claim}", "its folder is missing");
        }

        VolumeSection[] table = [.. remote.Select(static claim => new VolumeSection(claim.Volume, claim.Node)),
            .. own.Order(StringComparer.Ordinal).Select(static volume => new VolumeSection(volume, null)),
            .. missing.Select(static claim => new VolumeSection(claim.Volume, null))];
        parts.WriteTable(table);
        await parts.WriteAsync(stopping);
        for (int i = 0; i < remote.Length; i++)
        {
            if (!_saved.ContainsKey(remote[i].Volume) && await FetchAsync(remote[i], nodes!, stopping) is { } fault)
            {
                Lack($"{remote[i]}", fault);
            }

            table[i] = (_saved.GetValueOrDefault(remote[i].Volume) ?? table[i]) with { Node = remote[i].Node };
        }

        // A restore may have left a stale folder of another node's volume here, which must not stand in for the current one.
        HashSet<string> fetched = [.. _saved.Keys];
        for (int i = remote.Length; i < remote.Length + own.Length; i++)
        {
            table[i] = fetched.Contains(table[i].Volume) ? table[i] : await AddOwnAsync(table[i], nodes, stopping);
        }

        parts.WriteTable(table);
    }

    /// <summary>Leaves out what a backup's own archive does not need, so that earlier releases read it where they can.</summary>
    public static IEnumerable<TreeEntry> Plain(IEnumerable<TreeEntry> entries, bool isOneVolume) => entries
        .Where(entry => entry is not Heartbeat && !(isOneVolume && entry is VolumePart))
        .Select(static entry => entry is FileEntry { IsKnown: false } file ? file with { Stamp = null } : entry);

    /// <summary>Adds snapshots of some claims and their companions to the <see cref="Repository"/>, without a backup.</summary>
    /// <param name="wanted">All claims that may be copied.</param>
    public async Task CopyBetweenBackupsAsync(
        IEnumerable<LocalClaim> due, LocalClaim[] wanted, (KubeClient Client, string Server) cluster, CancellationToken stopping)
    {
        (_claims, _server, _client) = (wanted, cluster.Server, cluster.Client);
        NodeVolumes nodes = new(cluster.Client, layout, time);
        foreach (LocalClaim claim in due.Where(claim => !_saved.ContainsKey(claim.Volume)))
        {
            if (claim.Node == _server && Path.Exists(Path.Combine(layout.Volumes, claim.Volume)))
            {
                await AddOwnAsync(new VolumeSection(claim.Volume, null), nodes, stopping);
            }
            else if (await FetchAsync(claim, nodes, stopping) is { } fault)
            {
                Lack($"{claim}", fault);
            }
        }
    }

    /// <summary>A folder whose claim is unknown may still be the only place of its files.</summary>
    private bool IsWanted(string folder) => !VolumeRestore.IsWorkFolder(folder) && !_unwanted.Contains(folder)
        && (!NeedsPeriod || Array.Exists(_claims, claim => claim.Volume == folder));

    private async Task<LocalClaim[]> ListAsync(KubeClient client, CancellationToken stopping)
    {
        try
        {
            Dictionary<string, CopyPeriod> periods = await CopyPeriod.ListAsync(client, stopping);
            LocalClaim[] all = [.. (await LocalClaims.ListAsync(client, stopping)).Where(static claim => claim.IsProvisioned)];
            _unwanted.UnionWith(all.Where(c => periods.GetValueOrDefault(c.Name)?.IsNever ?? NeedsPeriod).Select(static c => c.Volume));
            return [.. all.ExceptBy(_unwanted, static claim => claim.Volume)];
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            LeftOut.Add($"the backup lacks the volumes of other nodes, which cannot be listed: {Polling.Reason(e)}");
            LacksClaims = true;
            return [];
        }
    }

    /// <summary>Takes a claim and its companions from their kubelet. One of this server that no pod uses is left to the caller.</summary>
    /// <returns>Why the kubelet has not delivered; null if it has, or need not.</returns>
    private async Task<string?> FetchAsync(LocalClaim claim, NodeVolumes nodes, CancellationToken stopping)
    {
        const string Silent = "the node does not answer", Missing = "its folder is missing";
        if (_silentNodes.Contains(claim.Node))
        {
            return Silent;
        }

        try
        {
            (VolumeContent, string[])? found = await nodes.FindCompanionsAsync(claim, stopping);
            (VolumeContent content, string[] companions) = found ?? (await FetchFromOlderAsync(claim, nodes, stopping), []);
            if (content == VolumeContent.Missing)
            {
                return await IsDeletedAsync(claim, stopping) ? null : Missing;
            }

            (LocalClaim[] whole, bool lacksOne) = found is null ? ([claim], false) : await GroupOfAsync(claim, companions, nodes, stopping);
            bool isAlone = companions.Length == 0 && whole.Length == 1 && !lacksOne;
            if (_saved.ContainsKey(claim.Volume) || (claim.Node == _server && isAlone))
            {
                return null;
            }

            // In a backup, an empty volume must not hide an earlier copy. A claim with a period or a group needs a copy all the same.
            if (content == VolumeContent.Empty && whole.Length == 1 && (sections is not null || found is null))
            {
                _saved[claim.Volume] = new VolumeSection(claim.Volume, null) { Offset = VolumeSection.Empty };
                return null;
            }

            LocalClaim[] group = [.. whole.ExceptBy(_saved.Keys, static c => c.Volume)];
            string? whyMixed = lacksOne ? "another claim of its pod has lost its folder" : await WhyMixedAsync(whole, stopping);
            if (_apart.Contains(claim.Volume) || !await TryCopyTogetherAsync(group, whyMixed, nodes, stopping))
            {
                await CopyAsync([claim], "the copy together with its pod's other claims has failed", nodes, stopping);
            }

            return null;
        }
        catch (OperationCanceledException) when (!stopping.IsCancellationRequested)
        {
            _silentNodes.Add(claim.Node);
            return Silent;
        }
        catch (Exception e) when (TreeArchive.IsFault(e) || Polling.IsTransient(e, stopping))
        {
            return Polling.Reason(e);
        }
    }

    /// <inheritdoc cref="CopyGroups.OfAsync"/>
    /// <param name="mounted">The volumes that the kubelet names.</param>
    private async Task<(LocalClaim[] Claims, bool LacksOne)> GroupOfAsync(
        LocalClaim claim, string[] mounted, NodeVolumes nodes, CancellationToken stopping)
    {
        _bound ??= [.. (await ClaimGroup.ListAsync(_client!, stopping)).Keys];
        string space = ClaimGroup.KeyOf(claim.Name).Namespace;
        if (!_users.TryGetValue(space, out ClaimUsers? users))
        {
            _users[space] = users = await ClaimUsers.ListAsync(_client!, space, _bound.Select(static c => c.Name), stopping);
        }

        async Task<string[]?> MountedWithAsync(LocalClaim other) =>
            await nodes.FindCompanionsAsync(other, stopping) is { Content: not VolumeContent.Missing } found ? found.Companions : null;
        LocalClaim[] Near(LocalClaim[] all) => Array.FindAll(all, other => other.Node == claim.Node);
        CopyGroups groups = new(Near(_claims), Near(_bound), users, MountedWithAsync) { IsSaved = c => _saved.ContainsKey(c.Volume) };
        return await groups.OfAsync(claim, mounted);
    }

    /// <returns>Null if the files that a group has now fit each other, and its copy has them all.</returns>
    private async Task<string?> WhyMixedAsync(LocalClaim[] group, CancellationToken stopping)
    {
        if (group.Any(claim => _saved.ContainsKey(claim.Volume)))
        {
            return "a new pod uses it with a claim that was copied before";
        }

        foreach (LocalClaim claim in group.Length > 1 ? group : [])
        {
            if (await _client!.FindAsync(Resources.PersistentVolumes, new ObjectKey("", claim.Volume), stopping) is { } volume
                && VolumeHold.Of(volume) is not null)
            {
                return "a restore or a move of its pod's claims has not finished";
            }
        }

        return null;
    }

    /// <returns>False if each claim must be copied alone, so that one that fails does not cost the others.</returns>
    private async Task<bool> TryCopyTogetherAsync(LocalClaim[] group, string? whyMixed, NodeVolumes nodes, CancellationToken stopping)
    {
        try
        {
            await CopyAsync(group, whyMixed, nodes, stopping);
            return true;
        }
        catch (Exception e) when (group.Length > 1 && (TreeArchive.IsFault(e) || e is HttpRequestException))
        {
            _apart.UnionWith(group.Select(static claim => claim.Volume));
            return _saved.ContainsKey(group[0].Volume);
        }
    }

    private async Task CopyAsync(LocalClaim[] group, string? whyMixed, NodeVolumes nodes, CancellationToken stopping)
    {
        string[] volumes = [.. group.Select(static claim => claim.Volume)];
        TreeEntry[] ending = whyMixed is null ? [] : [new Unfrozen(whyMixed)];
        using SnapshotWriter? copy = Repository?.BeginCopy(volumes);
        await nodes.CopyAsync(group, copy?.Known ?? [], mayFillDisk: copy is not null || group[0].Node == _server,
            entries => Store(volumes, group[0].Node, copy, entries.Concat(ending), stopping), stopping);
    }

    private async Task<VolumeContent> FetchFromOlderAsync(LocalClaim claim, NodeVolumes nodes, CancellationToken stopping)
    {
        if (claim.Node == _server)
        {
            return VolumeContent.Files;
        }

        using SnapshotWriter? copy = Repository?.BeginCopy([]);
        VolumePart part = new(claim.Volume);
        Unfrozen unfrozen = new("its node runs an older program, which pauses no pods");
        return await nodes.ReadAsync(claim,
            tree => Store([claim.Volume], claim.Node, copy, tree.Prepend(part).Append(unfrozen), stopping), stopping);
    }

    private async Task<VolumeSection> AddOwnAsync(VolumeSection row, NodeVolumes? nodes, CancellationToken stopping)
    {
        LocalClaim? claim = Array.Find(_claims, claim => claim.Volume == row.Volume && claim.Node == _server);
        string? fault = claim is null || _saved.ContainsKey(row.Volume) ? null : await FetchAsync(claim, nodes!, stopping);
        try
        {
            if (!_saved.ContainsKey(row.Volume))
            {
                if (Platform.IsLinux && new DiskMark(layout).FindMissing() is { } unmounted)
                {
                    throw new IOException(unmounted.Why); // An old folder below the mount point must not become the newest copy.
                }

                using SnapshotWriter? copy = Repository?.BeginCopy([row.Volume]);
                using MomentCopy files = new(layout.Volumes, [row.Volume], time)
                {
                    WhyUnpaused = "they were written during the copy" + (fault is null ? "" : $", and no pod was paused: {fault}"),
                };
                foreach (FileStamp stamp in copy?.Known ?? [])
                {
                    files.Skip(stamp);
                }

                Store([row.Volume], _server, copy, files.Read(stopping), stopping);
            }

            return _saved[row.Volume];
        }
        catch (Exception e) when (TreeArchive.IsFault(e))
        {
            bool isGone = !Path.Exists(Path.Combine(layout.Volumes, row.Volume));
            if (isGone && (claim is null || await IsDeletedAsync(claim, stopping)))
            {
                return row;
            }

            Lack(TitleOf(row.Volume), isGone ? "its folder has left this server during the backup, as by a move" : e.Message);
            return row with { HasFailed = true };
        }
    }

    /// <returns>False also if that cannot be checked.</returns>
    private async Task<bool> IsDeletedAsync(LocalClaim claim, CancellationToken stopping)
    {
        try
        {
            KubeObject? volume = await _client!.FindAsync(Resources.PersistentVolumes, new ObjectKey("", claim.Volume), stopping);
            return volume is null || volume.Status.Text("phase") == "Released";
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            return false;
        }
    }

    /// <param name="node">The node whose files these are.</param>
    /// <param name="copy">Null without a <see cref="Repository"/>.</param>
    private void Store(string[] volumes, string? node, SnapshotWriter? copy, IEnumerable<TreeEntry> entries, CancellationToken stopping)
    {
        Dictionary<string, VolumeTally> tallies = volumes.ToDictionary(static volume => volume, static _ => new VolumeTally());
        entries = VolumeTally.Count(progress.Follow("saving " + string.Join(" and ", volumes.Select(TitleOf)), entries, stopping), tallies);
        entries = copy is null && SparesDisk ? CopyRoom.Guard(entries, layout) : entries;
        Dictionary<string, BlobId>? trees = copy?.Write(entries);
        long shared = trees is null ? sections!.Append(Plain(entries, isOneVolume: volumes.Length == 1), stopping) : 0;

        // A backup's file ties its own snapshots together.
        Moment moment = new(time.GetUtcNow(), sections is null && volumes.Length > 1 ? [SnapshotTags.NewGroup(volumes.Length)] : []);
        foreach ((string volume, VolumeTally tally) in tallies)
        {
            SnapshotLink? link = trees is null ? null : Link(volume, node, trees[volume], tally, moment);
            _saved[volume] = new VolumeSection(volume, null)
            {
                Offset = link is null || sections is null ? shared : sections.Append(link),
                HasFiles = tally.HasFiles,
                HasFailed = tally.Shortfall.Summary is not null || tally.WhyUnfrozen is not null,
            };
            Report(volume, isOwn: node == _server, tally);
        }
    }

    private SnapshotLink Link(string volume, string? node, BlobId tree, VolumeTally tally, Moment moment)
    {
        LocalClaim? claim = Array.Find(_claims, claim => claim.Volume == volume && claim.Node == node); // A stale folder has none.
        (string lacks, string whyUnfrozen) = (tally.Shortfall.Summary ?? "", tally.WhyUnfrozen ?? "");
        List<string> tags = [.. moment.Tags];
        if (claim is not null)
        {
            tags.Add((HasSuccessor(claim) ? "former-claim:" : "claim:") + claim.Name);
        }

        if (lacks.Length > 0)
        {
            tags.Add(SnapshotTags.Incomplete);
        }

        if (whyUnfrozen.Length > 0)
        {
            tags.Add(SnapshotTags.Unfrozen);
        }

        if (!tally.HasFiles)
        {
            tags.Add(SnapshotTags.Empty);
        }

        BlobId snapshot = Repository!.AddSnapshot(tree, volume, node ?? "", tags, sections is null ? null : Name, moment.Time);
        return new SnapshotLink(Repository.Folder, snapshot, tree, lacks, whyUnfrozen);
    }

    /// <summary>True for a released volume whose claim's name is now that of another volume's claim.</summary>
    private bool HasSuccessor(LocalClaim claim) =>
        _bound is not null && Array.Exists(_bound, other => other.Name == claim.Name && other.Volume != claim.Volume);

    private void Report(string volume, bool isOwn, VolumeTally tally)
    {
        if (tally.Shortfall.Summary is { } reason)
        {
            // An administrator who has replaced a volume by a link is warned, but the backup does not fail for it.
            Lack(TitleOf(volume), reason, fails: !isOwn || new FileInfo(Path.Combine(layout.Volumes, volume)).LinkTarget is null);
        }

        if (tally.WhyUnfrozen is { } why)
        {
            LeftOut.Add(VisibleText.Line($"warning: the files of {TitleOf(volume)} are not of one moment: {why}"));
        }
    }

    private string TitleOf(string volume) => Array.Find(_claims, claim => claim.Volume == volume)?.ToString() ?? $"the volume {volume}";

    private void Lack(string title, string reason, bool fails = true)
    {
        LeftOut.Add(VisibleText.Line($"the backup lacks files of {title}: {reason}"));
        LacksClaims |= fails;
    }

    /// <summary>The time and the tags that all snapshots of one copy get.</summary>
    private sealed record Moment(DateTimeOffset Time, string[] Tags);
}
