using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Restic;
using Kapell.Lifecycle;
using Kapell.Machinery;
using Kapell.Storage.Backups;

namespace Kapell.Cluster.Tenants;

/// <summary>
/// Copies a hosted cluster's local volumes into a restic repository in its control plane's claim, and that into its bucket. The backups of
/// the store do not link to the repository, so a long copy delays none of them. One round may run at a time.
/// </summary>
/// <param name="name">The replica's name in the bucket.</param>
/// <param name="every">The period of a claim without a <see cref="CopyPeriod"/>.</param>
/// <param name="bytesMax">The room for the repository.</param>
[SupportedOSPlatform("linux")]
internal sealed class TenantCopies(
    ClusterLayout layout, string name, TimeSpan every, long bytesMax, Func<IBucket> openBucket, TimeProvider time)
{
    private static readonly TimeSpan FirstRetry = TimeSpan.FromMinutes(1), MeasureMax = TimeSpan.FromMinutes(5);
    private readonly Dictionary<string, Attempt> _attempts = [];
    private readonly Dictionary<string, long> _sizes = [];
    private readonly HashSet<string> _tooLarge = [];
    private long? _expired;
    private bool _isUploaded;

    private string Folder => Path.Combine(layout.Backups, "claims");

    /// <param name="stoppingNodes">The nodes whose claims are copied whatever their period.</param>
    /// <exception cref="UpException">The bucket lacks a recent copy of a claim.</exception>
    public async Task RunRoundAsync(KubeClient client, IReadOnlyList<string> stoppingNodes, CancellationToken stopping)
    {
        string phrase = BackupPhrase.Ensure(layout);
        Dictionary<LocalClaim, KubeObject> volumes = await RestoredVolumes.ListAsync(client, stopping);
        Dictionary<string, CopyPeriod> periods = volumes.Count == 0 ? [] : await CopyPeriod.ListAsync(client, stopping);
        LocalClaim[] unwanted = [.. volumes.Keys.Where(claim => periods.GetValueOrDefault(claim.Name)?.IsNever == true)];
        Dictionary<LocalClaim, CopyPeriod?> wanted = (await ChooseAsync(volumes, client, stopping)).Except(unwanted)
            .ToDictionary(static claim => claim, claim => periods.GetValueOrDefault(claim.Name));
        foreach (string gone in _attempts.Keys.Except(wanted.Keys.Select(static claim => claim.Volume)).ToArray())
        {
            _attempts.Remove(gone);
            _sizes.Remove(gone);
            _tooLarge.Remove(gone);
        }

        NoteEarlierCopies(wanted.Keys, phrase);
        LocalClaim[] due = [.. wanted.Keys
            .Where(c => stoppingNodes.Contains(c.Node) || IsDue(c, wanted[c]?.Every ?? UsualPeriodOf(volumes[c])))];
        if (due.Length > 0)
        {
            await Task.Run(() => CopyAsync(due, [.. wanted.Keys], client, phrase, stopping), stopping);
        }

        // The expiry comes first, because a bucket that is down must not fill the store's disk.
        if (stoppingNodes.Count == 0 && Directory.Exists(Folder) && (IsExpiryDue || (due.Length > 0 && IsTooLarge)))
        {
            await Task.Run(() => Expire([.. volumes.Keys.Except(unwanted).Select(static c => c.Volume)], phrase, stopping), stopping);
        }

        await UploadAsync(phrase, stopping);
        foreach ((LocalClaim claim, KubeObject volume) in volumes.Where(static v => !RestoredVolumes.IsAwaited(v.Value)))
        {
            bool isLeftOut = unwanted.Contains(claim) || _tooLarge.Contains(claim.Volume);
            if (isLeftOut || (due.Contains(claim) && _attempts[claim.Volume].Failures == 0))
            {
                await RestoredVolumes.NoteAsync(client, volume, isLeftOut ? time.GetUtcNow() : null, stopping);
            }
        }

        // One failure is usual while the nodes start.
        IEnumerable<string?> faults = _attempts.Values.Where(a => a.Failures > 1 || stoppingNodes.Count > 0).Select(static a => a.Fault)
            .Concat(wanted.Where(static w => w.Value?.IsValid == false).Select(static w => VisibleText.Line(
                $"the annotation {CopyPeriod.Annotation} of the claim {w.Key.Name} must be a period from 1m on, or {CopyPeriod.Never}")));
        if (faults.OfType<string>().Distinct().Take(5).ToArray() is { Length: > 0 } lines)
        {
            throw new UpException(string.Join('\n', lines), "mend that");
        }
    }

    private bool IsExpiryDue => _expired is not { } last || time.GetElapsedTime(last) >= SnapshotTags.Span;

    private bool IsTooLarge => VolumeRepository.BytesIn(Folder) > bytesMax;

    /// <summary>Leaves out the volumes that have no files yet, and those of the nodes that a fork simulates.</summary>
    private async Task<LocalClaim[]> ChooseAsync(Dictionary<LocalClaim, KubeObject> volumes, KubeClient client, CancellationToken stopping)
    {
        if (volumes.Count == 0)
        {
            return [];
        }

        KubeList simulated = await client.ListAsync(Resources.Nodes, "", new() { LabelSelector = TenantSeed.CopyLabel }, stopping);
        LocalClaim[] real = [.. volumes.Keys.Where(claim => simulated.Items.All(node => node.Name != claim.Node))];
        foreach (LocalClaim claim in real.Where(claim => RestoredVolumes.IsAwaited(volumes[claim])))
        {
            // The mark can outlive its download, as in a restore to a moment before the files had arrived.
            if (await HasFolderAsync(claim, client, stopping))
            {
                await RestoredVolumes.ArriveAsync(client, volumes[claim], time.GetUtcNow(), stopping);
            }
        }

        return Array.FindAll(real, claim => !RestoredVolumes.IsAwaited(volumes[claim]));
    }

    private async Task<bool> HasFolderAsync(LocalClaim claim, KubeClient client, CancellationToken stopping)
    {
        try
        {
            return await new NodeVolumes(client, layout, time).LookAsync(claim, stopping) != VolumeContent.Missing;
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            return false; // The node has not returned yet. The next round asks again.
        }
    }

    /// <summary>Takes the age of a claim's last copy from the repository, as after a start.</summary>
    private void NoteEarlierCopies(IEnumerable<LocalClaim> claims, string phrase)
    {
        using Repository repository = new(Folder, phrase);
        List<Snapshot>? snapshots = null;
        foreach (LocalClaim claim in claims.Where(claim => !_attempts.ContainsKey(claim.Volume)))
        {
            snapshots ??= Snapshot.List(repository);
            Snapshot? last = snapshots.FindLast(s => s.Volume == claim.Volume && s.IsWhole() && s.Time <= time.GetUtcNow());
            long age = last is null ? 0 : (long)((time.GetUtcNow() - last.Time).TotalSeconds * time.TimestampFrequency);
            _attempts[claim.Volume] = new Attempt(last is null ? null : time.GetTimestamp() - age, Failures: 0, Fault: null);
        }
    }

    /// <summary>A new volume is copied whenever its age has doubled, because its first copy is empty.</summary>
    private TimeSpan UsualPeriodOf(KubeObject volume) =>
        KubeTime.TryParse(volume.Metadata.Text("creationTimestamp"), out DateTimeOffset made) && (time.GetUtcNow() - made) / 2 < every
            ? TimeSpan.FromTicks(Math.Max(FirstRetry.Ticks, (time.GetUtcNow() - made).Ticks / 2)) : every;

    private bool IsDue(LocalClaim claim, TimeSpan period)
    {
        const int DoublingsMax = 8;
        Attempt last = _attempts[claim.Volume];
        TimeSpan retry = last.Failures == 0 ? period : FirstRetry * (1 << Math.Min(last.Failures - 1, DoublingsMax));
        return last.Began is not { } began || time.GetElapsedTime(began) >= (retry < period ? retry : period);
    }

    private async Task CopyAsync(LocalClaim[] due, LocalClaim[] wanted, KubeClient client, string phrase, CancellationToken stopping)
    {
        long began = time.GetTimestamp();
        void Note(LocalClaim claim, string? fault) =>
            _attempts[claim.Volume] = new Attempt(began, fault is null ? 0 : _attempts[claim.Volume].Failures + 1, fault);

        Dictionary<LocalClaim, string> refused = await RefuseAsync(due, wanted, new NodeVolumes(client, layout, time), stopping);
        BackupSettings.EnsureFolder(layout);
        _isUploaded = false;
        using VolumeRepository repository = new(layout, phrase, time, stopping) { Folder = Folder, Scrubs = IsExpiryDue };
        VolumeBackup copy = new(sections: null, layout, new VolumeProgress(time, say: null), time) { Repository = repository };
        await copy.CopyBetweenBackupsAsync(due.Except(refused.Keys), [.. wanted.Except(refused.Keys)], (client, name), stopping);
        foreach (LocalClaim claim in due)
        {
            Note(claim, refused.GetValueOrDefault(claim) ?? copy.LeftOut.Find(line => line.Contains($"{claim}", StringComparison.Ordinal)));
        }
    }

    /// <summary>Measures the due claims, and refuses the largest that the repository has no room for. The store shares its disk.</summary>
    /// <returns>The reason for each claim that must not be copied.</returns>
    private async Task<Dictionary<LocalClaim, string>> RefuseAsync(
        LocalClaim[] due, LocalClaim[] wanted, NodeVolumes nodes, CancellationToken stopping)
    {
        Dictionary<LocalClaim, string> refused = [];
        Dictionary<string, string> silent = [];
        foreach (LocalClaim claim in wanted.Where(claim => due.Contains(claim) || !_sizes.ContainsKey(claim.Volume)))
        {
            try
            {
                if (!silent.ContainsKey(claim.Node))
                {
                    _sizes[claim.Volume] = (await nodes.MeasureAsync(claim, MeasureMax, stopping)).Bytes;
                }
            }
            catch (Exception e) when (Polling.IsTransient(e, stopping))
            {
                silent[claim.Node] = Polling.Reason(e);
            }
        }

        long sum = 0, gibibytesNeeded = (2 * _sizes.Values.Sum() >> 30) + 1;
        foreach (LocalClaim claim in wanted.OrderBy(claim => _sizes.GetValueOrDefault(claim.Volume)))
        {
            sum += _sizes.GetValueOrDefault(claim.Volume);
            _tooLarge.Remove(claim.Volume);
            if (silent.TryGetValue(claim.Node, out string? why))
            {
                refused[claim] = VisibleText.Line($"{claim} is not copied: {why}");
            }
            else if (sum > bytesMax)
            {
                _tooLarge.UnionWith(due.Contains(claim) ? [claim.Volume] : []);
                refused[claim] = VisibleText.Line($"{claim} is not copied for lack of room; raise spec.storageMax to {gibibytesNeeded}Gi, "
                    + $"or annotate the claim with {CopyPeriod.Annotation}={CopyPeriod.Never}");
            }
        }

        return refused;
    }

    private async Task UploadAsync(string phrase, CancellationToken stopping)
    {
        if (_isUploaded || !Directory.Exists(Folder))
        {
            return;
        }

        using IBucket bucket = openBucket();
        using Repository repository = new(Folder, phrase);
        IReadOnlyList<(string Name, long Bytes)> there = await bucket.ListAsync(stopping);
        RepositoryMirror mirror = new(repository, bucket, BackupCopies.PrefixOf(name, VolumeRepository.NameOf(phrase)), there);
        await mirror.UploadAsync(keptSince: DateTimeOffset.MaxValue, stopping);
        if (mirror.DamagedPacks.Count > 0)
        {
            // The next round scrubs those packs, and reads their files again.
            _expired = null;
            Array.ForEach([.. _attempts.Keys], volume => _attempts[volume] = _attempts[volume] with { Began = null });
            throw new UpException("a copy of the volumes was damaged before its upload, and is made again", "wait");
        }

        _isUploaded = true;
    }

    private void Expire(string[] existing, string phrase, CancellationToken stopping)
    {
        (_expired, _isUploaded) = (time.GetTimestamp(), false);
        void ExpireBefore(DateTimeOffset since, bool isShort)
        {
            using VolumeRepository repository = new(layout, phrase, time, stopping) { Folder = Folder };
            repository.Expire(since, existing, isShort);
        }

        TimeSpan keep = BackupSettings.Usual.Keep;
        ExpireBefore(time.GetUtcNow() - keep, isShort: false);
        foreach (DateTimeOffset since in VolumeRepository.ShorterRetentions(keep, time.GetUtcNow()).TakeWhile(_ => IsTooLarge))
        {
            ExpireBefore(since, isShort: true);
        }
    }

    /// <param name="Began">A timestamp; null if the claim is due at once.</param>
    /// <param name="Failures">The number of failures in a row.</param>
    private sealed record Attempt(long? Began, int Failures, string? Fault);
}
