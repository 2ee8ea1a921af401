using Grpc.Core;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Servers;
using Kapell.Etcd.Client;
using Kapell.Kubelet.LocalPath;
using Kapell.Storage.Backups;
using Kapell.Storage.Memory;

namespace Kapell.Cluster.Backups;

/// <summary>
/// Saves the cluster into the backup folder of each server, appends the store's changes to the log of the newest backup every ten seconds,
/// and copies both to a bucket. Each of the three duties has a method for one round, to be called every <see cref="RoundEvery"/>; different
/// duties may run concurrently. After a failure each round throws, until the fault is mended.
/// </summary>
/// <param name="say">Is told of volume files and damaged objects that a backup lacks.</param>
internal sealed class BackupKeeper(ClusterLayout layout, string server, int etcdPort, Action<string> say, TimeProvider time)
{
    public static readonly TimeSpan RoundEvery = TimeSpan.FromSeconds(10);

    /// <summary>The delay before a new cluster's first backup, after a failed backup, and between two uploads of the log.</summary>
    private static readonly TimeSpan LongPause = TimeSpan.FromMinutes(10);

    /// <summary>The usual minimum from a start or a backup to the next backup, and the delay after a failed upload.</summary>
    private static readonly TimeSpan ShortPause = TimeSpan.FromMinutes(1);

    private readonly long _started = time.GetTimestamp();
    private Attempt? _save;
    private Attempt _copy = new("", time.GetTimestamp(), TimeSpan.Zero, null);
    private volatile Attempt? _ended; // of the backup whose log cannot be extended
    private TimeSpan _retryAfter; // while the backups lack claims; doubles with each
    private volatile bool _hasNewCopies, _isWanted;
    private volatile IReadOnlyList<SavedCopy> _uploaded = [];
    private BackupLogWriter? _log;
    private bool _hasCopiedLog;

    /// <summary>See <see cref="StoreMembers.Own"/>.</summary>
    public KeptClient<EtcdClient>? Store { get; init; }

    /// <summary>The period of the backups.</summary>
    public TimeSpan Every { get; init; } = BackupSettings.Usual.Every;

    /// <summary>See <see cref="BackupCopies"/>.</summary>
    public BucketOpener? OpenBucket { get; init; }

    /// <summary>True if each backup also holds the local-path volumes. Otherwise it has those with a <see cref="CopyPeriod"/>.</summary>
    public bool WithVolumes { get; init; }

    /// <summary>Connects to the API server as administrator, for the volumes of other nodes. Null: only this server's are saved.</summary>
    public Func<KubeClient>? Connect { get; init; }

    /// <summary>
    /// Size limit of all backup logs together; the oldest are deleted first. A log with a quarter of this size triggers a new backup.
    /// </summary>
    public long LogBytesMax { get; init; } = 1L << 30;

    /// <summary>Size limit of all backups together; the oldest are deleted first, but never the newest two.</summary>
    public long BytesMax { get; init; } = long.MaxValue;

    /// <summary>The copies of volumes on this server.</summary>
    public VolumeCopies Copies { get; } = new(layout, time);

    /// <summary>Those of <see cref="Copies"/> that the bucket had after the last upload.</summary>
    public IReadOnlyList<SavedCopy> Uploaded => _uploaded;

    /// <summary>The size of a log that triggers a new backup. A restore holds the log's changes in memory, beside the store.</summary>
    private long LogBytesPerBackup => MemoryBudget.OfProcess.Share(8, LogBytesMax / 4);

    /// <summary>Lists this server's backups, the newest first.</summary>
    public static IReadOnlyList<FileInfo> List(ClusterLayout layout) => ClusterBackup.List(layout.Backups);

    /// <summary>The last time at which this server's backups and logs knew its store to be current; 1970 if they never did.</summary>
    public static DateTimeOffset LastConfirmed(ClusterLayout layout, TimeProvider time)
    {
        DateTimeOffset last = DateTimeOffset.UnixEpoch;
        try
        {
            if (ClusterBackup.Periodic(layout.Backups, time.GetUtcNow()).FirstOrDefault()?.FullName is { } newest)
            {
                string phrase = BackupPhrase.Ensure(layout);
                BackupFacts facts = ClusterBackup.ReadHead(newest, phrase).Facts;
                last = facts.Time;
                last = new BackupLog(newest, phrase).Read(facts.Revision).LastOrDefault()?.Time ?? last;
            }
        }
        catch (InvalidDataException)
        {
            // An earlier time is still true.
        }

        return last;
    }

    /// <summary>Appends the store's changes to the newest backup's log.</summary>
    /// <exception cref="UpException">The store may be stale, or the log cannot be read or written.</exception>
    public async Task ExtendLogAsync(CancellationToken stopping)
    {
        if (Newest() is not { } backup)
        {
            return;
        }

        if (_ended?.Backup != backup.FullName)
        {
            try
            {
                _log = _log?.Backup == backup.FullName ? _log : OpenLog(backup.FullName);
                _ended = _log is not null && await _log.ExtendAsync(stopping) ? null : Now(backup, TimeSpan.Zero, null);
            }
            catch (Exception e) when (e is not UpException && !stopping.IsCancellationRequested)
            {
                _ended = Now(backup, TimeSpan.Zero, new UpException($"the change log of {backup.Name} cannot be extended: {e.Message}",
                    $"kapell backup save; that starts a new log. If it fails, check the disk of {layout.Backups}"));
            }
        }

        _ended?.ThrowIfFailed();
    }

    /// <summary>Makes the backups hold the store's present content: by the log, or else by a new backup. No other round may run.</summary>
    public async Task CatchUpAsync(CancellationToken stopping)
    {
        Task extending = ExtendLogAsync(stopping);
        await extending.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing); // a new backup mends a fault of the log, or throws itself
        if (!extending.IsCompletedSuccessfully || Newest() is not { } newest || _ended?.Backup == newest.FullName)
        {
            await SaveAsync(stopping);
            (_ended, _log) = (null, null); // a backup of the same second has the same name
        }
    }

    /// <summary>Makes a backup if one is due and deletes expired ones, also what a killed restore has left unencrypted.</summary>
    /// <exception cref="UpException">A backup is due, and the last attempt failed.</exception>
    public async Task SaveIfDueAsync(CancellationToken stopping)
    {
        BackupSettings.RefuseMissingFolder(layout);
        FileInfo? newest = Newest();
        _save ??= new Attempt("", _started, newest is null && Every > LongPause ? LongPause : ShortPause, null);
        bool isDue = newest is null || _isWanted || _ended?.Backup == newest.FullName
            || time.GetUtcNow() - ClusterBackup.TimeOf(newest.Name) >= Every
            || (LogOf(newest) is { Exists: true } log && log.Length > LogBytesPerBackup)
            || (_retryAfter > TimeSpan.Zero && _save.Backup == newest.FullName && time.GetElapsedTime(_save.Ended) >= _retryAfter);

        // No write is logged until the next backup: after a restore, a change of keys, or a clock that is set back before all backups.
        bool isUnlogged = newest is null ? ClusterBackup.Periodic(layout.Backups, DateTimeOffset.MaxValue).Any()
            : _ended is { Fault: null } ended && ended.Backup == newest.FullName;
        bool isUrgent = isUnlogged && _save.Fault is null;
        TimeSpan wait = _isWanted && _save.Fault is null ? ShortPause : _save.Pause;
        if (isUrgent || (isDue && time.GetElapsedTime(_save.Ended) >= wait))
        {
            bool wasWanted = _isWanted;
            try
            {
                _isWanted = false;
                UpException? shortcoming = await SaveAsync(stopping);
                _save = Now(Newest(), ShortPause, shortcoming);
            }
            catch (UpException e)
            {
                _isWanted |= wasWanted && Newest()?.FullName == newest?.FullName;
                _save = Now(Newest(), TimeSpan.Zero, e); // Nothing was written, so the next round can try again.
            }
            catch (Exception e) when (!stopping.IsCancellationRequested)
            {
                _isWanted |= wasWanted && Newest()?.FullName == newest?.FullName;

                // A restart of the store breaks its snapshot off, and is soon over.
                TimeSpan pause = e.InnerException is RpcException ? ShortPause : LongPause;
                _save = Now(Newest(), pause, new UpException($"backups in {layout.Backups} cannot be saved or expired: {e.Message}",
                    $"kapell backup save; if that fails too, check the disk. The server tries again after {GoDuration.Format(pause)}"));
            }
        }

        ScratchFolder.Sweep(layout);
        if (_save.Backup == (Newest()?.FullName ?? "")) // A later backup, made by hand, mends the fault.
        {
            _save.ThrowIfFailed();
        }
    }

    /// <summary>Uploads a new backup at once, and the growing log from time to time.</summary>
    /// <exception cref="UpException">The last upload failed.</exception>
    public async Task CopyIfDueAsync(CancellationToken stopping)
    {
        BackupCopies copies = new(layout, time, OpenBucket);
        if (copies.Place is null || Newest() is not { } newest)
        {
            return;
        }

        // A restore as of a time needs the log, which begins some seconds after its backup.
        bool hasLog = LogOf(newest).Exists, hasNewLog = hasLog && !_hasCopiedLog && _copy.Fault is null;
        bool isDue = _copy.Backup != newest.FullName || hasNewLog || time.GetElapsedTime(_copy.Ended) >= _copy.Pause;
        if (isDue || (_hasNewCopies && _copy.Fault is null))
        {
            try
            {
                _hasNewCopies = false;
                SavedCopy[] present = [.. Copies.List().Where(copy => copies.TakesRepository || copy.Backup == newest.FullName)];
                await (isDue ? copies.CopyNewestAsync(server, stopping) : copies.CopyRepositoriesAsync(server, stopping));
                (_copy, _hasCopiedLog) = isDue ? (Now(newest, LongPause, null), hasLog) : (_copy, _hasCopiedLog);
                _uploaded = present;
            }
            catch (UpException e)
            {
                _copy = Now(newest, ShortPause, e);
            }
        }

        _copy.ThrowIfFailed();
    }

    /// <summary>Makes the next <see cref="CopyIfDueAsync"/> upload.</summary>
    public void HastenCopy() => _copy = _copy with { Pause = TimeSpan.Zero };

    /// <summary>Makes a backup due.</summary>
    public void HastenBackup() => _isWanted = true;

    /// <summary>Makes the next <see cref="CopyIfDueAsync"/> upload the repository's new snapshots.</summary>
    public void NoteNewCopies() => _hasNewCopies = true;

    private static FileInfo LogOf(FileInfo backup) => new(backup.FullName + BackupLog.Ending);

    private FileInfo? Newest() => ClusterBackup.Periodic(layout.Backups, time.GetUtcNow()).FirstOrDefault();

    private Attempt Now(FileInfo? backup, TimeSpan pause, UpException? fault) =>
        new(backup?.FullName ?? "", time.GetTimestamp(), pause, fault);

    /// <returns>Null if a key rotation has changed the recovery phrase since the backup.</returns>
    private BackupLogWriter? OpenLog(string backup)
    {
        BackupExpiry expiry = new(layout, time);
        byte[] head = SealedFile.HeadOf(backup);
        bool hasFormerPhrase = expiry.IsOurs(head) && !SealedFile.Opens(head, BackupPhrase.Ensure(layout));
        return hasFormerPhrase ? null : new BackupLogWriter(layout, backup, new(layout, etcdPort, time) { Own = Store }, time);
    }

    /// <returns>What a person must mend although the backup is saved; null if nothing.</returns>
    private async Task<UpException?> SaveAsync(CancellationToken stopping)
    {
        BackupSettings.EnsureFolder(layout);
        PrivateFile.SetMode(layout.Backups, UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);
        using KubeClient? client = Connect?.Invoke();
        bool withVolumes = WithVolumes || (client is not null && await HasPeriodsAsync(client, stopping));
        ClusterBackup writer = new(layout, time)
        {
            Cluster = client is null ? null : (client, server),
            SharesVolumes = true,
            NeedsPeriod = !WithVolumes,
            Parts = DataPart.InBackups,
        };
        string file = Path.Combine(layout.Backups, ClusterBackup.NameAt(time.GetUtcNow()));
        BackupFacts saved = await writer.SaveAsync(file, etcdPort, withVolumes, stopping);
        if (saved.LeftOut.Length > 0)
        {
            say(saved.LeftOut);
        }

        foreach (string warning in saved.LostKeyWarnings)
        {
            say(warning);
        }

        BackupSweep sweep = new(layout, time) { BytesMax = BytesMax, LogBytesMax = LogBytesMax };
        long bytes = await sweep.RunAsync(client is null ? [] : await ListVolumesAsync(client, stopping), stopping);
        await MakeRoomForFullCopyAsync(new FileInfo(file).Length, stopping);

        // A node that was down may soon be back, or its claims may have moved.
        _retryAfter = saved.LacksClaims ? 2 * TimeSpan.FromTicks(Math.Max(ShortPause.Ticks, Math.Min(_retryAfter.Ticks, Every.Ticks)))
            : TimeSpan.Zero;
        if (saved.LacksClaims)
        {
            string? former = VolumeRepository.List(layout).FirstOrDefault(found => found.Phrase != BackupPhrase.Ensure(layout)).Folder;
            string kept = new DeletedVolumes(layout.Volumes).Folder;
            return new(saved.LeftOut, "mend that, or delete the claims and volumes; then kapell backup save --backup-volumes"
                + (Directory.Exists(kept) ? $". If room is short: {kept} has the files of deleted claims, which you may erase" : "")
                + (former is null ? "" : $". If room is short: a new recovery phrase has begun the copies anew, beside those in {former}. "
                    + "Move that folder to another disk, or choose a larger one with --backup-dir"));
        }

        return bytes <= BackupSettings.Of(layout).BytesMax ? null
            : new($"the backups that must stay, or that restic has locked, take {bytes >> 20} MiB, which is more than --backup-size",
                $"raise that setting, or leave claims out with the annotation {CopyPeriod.Annotation}={CopyPeriod.Never}");
    }

    /// <summary>
    /// With Object Lock each backup is a full copy. This deletes the oldest that the bucket has, until a fifth of the disk would stay free
    /// after the next one.
    /// </summary>
    private async Task MakeRoomForFullCopyAsync(long bytes, CancellationToken stopping)
    {
        bool IsShort() => DiskSpace.In(layout.Backups) is var disk && disk.FreeBytes - bytes < disk.TotalBytes / 5;
        BackupCopies copies = new(layout, time, OpenBucket);
        if (copies.TakesRepository || !IsShort())
        {
            return;
        }

        HashSet<(string, long)> uploaded;
        try
        {
            uploaded = [.. await copies.ListAsync(stopping)];
        }
        catch (IOException)
        {
            return; // CopyIfDueAsync reports a bucket that fails.
        }

        HashSet<string> last = new LastCopies(layout, time).Find();
        IEnumerable<FileInfo> spare = ClusterBackup.Periodic(layout.Backups, time.GetUtcNow()).Skip(2)
            .Where(file => uploaded.Contains(($"{server}-{file.Name}", file.Length)) && !last.Contains(file.FullName));
        foreach (BackupContents old in BackupContents.Of(spare, [BackupPhrase.Ensure(layout)], time).AsEnumerable().Reverse())
        {
            // The volumes of a backup from before the lock are only in this server's repository.
            if (IsShort() && ClusterBackup.ReadLinks(old.File, old.Phrase).Keys.All(DataPart.IsRow))
            {
                new BackupExpiry(layout, time).Delete(old.File);
                say($"{Path.GetFileName(old.File)} is only in the bucket now, because the disk of {layout.Backups} is short of room");
            }
        }
    }

    /// <returns>False also if the API server does not tell. The store's backup must not wait for that.</returns>
    public static async Task<bool> HasPeriodsAsync(KubeClient client, CancellationToken stopping)
    {
        try
        {
            return (await CopyPeriod.ListAsync(client, stopping)).Values.Any(static period => !period.IsNever);
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            return false;
        }
    }

    /// <returns>The volumes whose last copies must stay; null if the API server does not tell.</returns>
    private static async Task<string[]?> ListVolumesAsync(KubeClient client, CancellationToken stopping)
    {
        try
        {
            Dictionary<string, CopyPeriod> periods = await CopyPeriod.ListAsync(client, stopping);
            return [.. (await LocalClaims.ListAsync(client, stopping))
                .Where(claim => periods.GetValueOrDefault(claim.Name)?.IsNever != true).Select(static claim => claim.Volume)];
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            return null;
        }
    }

    /// <summary>The outcome of a duty's last attempt.</summary>
    /// <param name="Backup">The newest backup at that time; empty if there was none.</param>
    /// <param name="Ended">A timestamp.</param>
    /// <param name="Pause">The time until the next attempt.</param>
    private sealed record Attempt(string Backup, long Ended, TimeSpan Pause, UpException? Fault)
    {
        public void ThrowIfFailed()
        {
            if (Fault is not null)
            {
                throw Fault;
            }
        }
    }
}
