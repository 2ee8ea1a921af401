using System.Globalization;
using Kapell.Etcd.Files.Snapshots;
using Kapell.Etcd.Replica.DataDirectory;
using Kapell.Etcd.Replica.Machine;
using Kapell.Mvcc;
using Kapell.Mvcc.Values;
using Kapell.Storage;
using Kapell.Storage.Backups;
using Kapell.Storage.Checkpoints;

namespace Kapell.Etcd.Files.Backups;

/// <summary>The result of a restore.</summary>
/// <param name="Revision">The revision of the written store; above the restored one with --bump-revision.</param>
/// <param name="Hash">The HashKV hash of the new directory's content, as read back.</param>
/// <param name="RestoredRevision">The revision of the backup's content.</param>
internal sealed record RestoredBackup(ReplayedBackup From, string Directory, long Revision, uint Hash, long RestoredRevision);

/// <summary>Point-in-time restore: builds the data directory of a new cluster's member from backups.</summary>
internal static class BackupRestore
{
    private static readonly Action<Action> Alone = static work => work();

    /// <param name="root">The folder of <c>--backup-dir</c>, or of one member in it.</param>
    /// <param name="warn">Called for damage that another backup made up for.</param>
    /// <exception cref="InvalidDataException">No intact backup reaches the restore point; the message says what is available.</exception>
    public static RestoredBackup Run(IDisk disk, string root, RestorePoint point, RestoreSettings settings, Action<string> warn)
    {
        SnapshotRestore.VerifySettings(settings);
        using ReplayedBackup replayed = Find(disk, root, point, ScratchValues.In(disk, settings.DataDirectory), warn);
        MvccStore store = replayed.Content.Store;
        long restored = store.Revision;
        SnapshotRestore.Write(disk, settings, store, AuthRecordsCodec.Save(replayed.Content.Auth));
        uint expected = StoreHash.Compute(store, store.Revision);
        ContentSum sum = ContentSum.Of(store, store.Revision, store.CompactRevision, Alone);
        store.FreeRecords(); // so that a restore needs the memory of one store
        (uint hash, ContentSum written) = ReadBack(disk, settings);
        return hash == expected && written == sum
            ? new RestoredBackup(replayed, settings.DataDirectory, store.Revision, hash, restored)
            : throw new InvalidDataException(
                $"what was written to {settings.DataDirectory} is not what was read: hash {hash} instead of {expected}; do not use it, and "
                    + $"check memory and disk");
    }

    private static (uint Hash, ContentSum Sum) ReadBack(IDisk disk, RestoreSettings settings)
    {
        string directory = new ReplicaSettings { DataDirectory = settings.DataDirectory }.CheckpointDirectory;
        ValueFolder values = ScratchValues.In(disk, directory);
        _ = CheckpointFile.ReadLatestGood(
            disk, directory, reader => CheckpointContent.Read(reader, values), static content => content.Store.Dispose(), out _,
            out LoadedCheckpoint? content);
        using (MvccStore store = content?.Store ?? throw new InvalidDataException($"{directory} has no checkpoint"))
        {
            return (StoreHash.Compute(store, store.Revision), ContentSum.Of(store, store.Revision, store.CompactRevision, Alone));
        }
    }

    /// <summary>
    /// Replays each member's backups up to the restore point and picks the one that gets furthest. Of several histories it uses the newest
    /// by default, the one being written at a given time, or the newest that has a given revision.
    /// </summary>
    private static ReplayedBackup Find(IDisk disk, string root, RestorePoint point, ValueFolder values, Action<string> warn)
    {
        List<Chain> all = [.. Chains(root, warn)];
        if (all.SelectMany(static c => c.Wholes).Select(static a => a.Info.ClusterId).Distinct().Count() > 1)
        {
            throw new InvalidDataException(
                $"{root} has backups of several clusters: give the folder of one member of the cluster to restore");
        }

        if (all.Count == 0)
        {
            throw new InvalidDataException($"there is no complete backup in {root}");
        }

        List<Chain> usable = [.. Meant(all, point).Where(c => c.Wholes.Any(w => point.IsReachableFrom(w.Info)))];
        if (usable.Count == 0)
        {
            BackupInfo oldest = all.SelectMany(static c => c.Wholes).MinBy(static a => a.Info.TakenAt).Info;
            throw new InvalidDataException(
                $"{point} is before the oldest backup in {root}, which is of revision {oldest.Revision}, "
                    + $"{RestorePoint.Show(oldest.TakenAt)}");
        }

        List<string> troubles = [];
        Eras eras = new([.. all.Select(static c => c.History.Start)], point.Time);
        ReplayedBackup? best = null;
        BackupHistory? history = null;
        bool reached = false;
        foreach (Chain chain in usable)
        {
            ReplayedBackup? replayed = Replay(() => new BackupReplay(disk, point, values), chain, point, troubles);
            if (replayed is null)
            {
                continue;
            }

            bool later = best is not null && point.Revision is null && eras.Of(replayed) > eras.Of(best);
            bool same = best is null || point.Revision is not null || eras.Of(replayed) == eras.Of(best);
            reached = later ? replayed.Reached : reached || (same && replayed.Reached);
            bool better = best is null || later || (same && (replayed.Revision, replayed.Last).CompareTo((best.Revision, best.Last)) > 0)
                || (point.Revision is not null && replayed.Reached);
            (better ? best : replayed)?.Dispose();
            (best, history) = better ? (replayed, chain.History) : (best, history);
            if (point.Revision is not null && reached)
            {
                break;
            }
        }

        if (best is not null && reached && all.Any(c => c.History.Start != history!.Start))
        {
            warn($"{root} has several histories, since the cluster was restored or founded anew: restoring the one in "
                + $"{history!.Directory}");
        }

        return Furthest(best is null ? null : best with { Reached = reached }, point, root, troubles, warn);
    }

    private static IEnumerable<Chain> Meant(List<Chain> all, RestorePoint point)
    {
        IEnumerable<Chain> newestFirst = all.OrderByDescending(static c => c.History.Start)
            .ThenByDescending(static c => c.Wholes.Max(static w => w.Info.Revision));
        return point.Revision is not null ? newestFirst
            : newestFirst.Where(c => point.Time is null || c.History.Start <= point.Time).GroupBy(static c => c.Member)
                .Select(static g => g.First());
    }

    /// <summary>Replays one member's history from its newest readable full backup.</summary>
    private static ReplayedBackup? Replay(Func<BackupReplay> newReplay, Chain chain, RestorePoint point, List<string> troubles)
    {
        ReplayedBackup? furthest = null;
        int newest = Timeline.Find([.. chain.Wholes.Select(static w => w.Info.TakenAt)], point.Time ?? Timeline.End);
        foreach ((BackupFolder place, _, BackupFolder[] later) in
            chain.Wholes.Take(newest + 1).Where(w => point.IsReachableFrom(w.Info)).Reverse())
        {
            ReplayedBackup? replayed = Try(newReplay(), place, later, troubles);
            bool whole = replayed is { Reached: true }
                && (point.Revision is not null || point.Time is not null || replayed.EndsBecause.Length == 0);
            bool better = replayed is not null && (whole || furthest is null || replayed.Revision > furthest.Revision);
            (better ? furthest : replayed)?.Dispose();
            furthest = better ? replayed : furthest;
            if (whole)
            {
                break;
            }
        }

        return furthest;
    }

    /// <summary>
    /// Returns the furthest replay if it reached the restore point, warning about damage; otherwise throws and says where the backups end.
    /// </summary>
    private static ReplayedBackup Furthest(ReplayedBackup? furthest, RestorePoint point, string root, List<string> troubles,
        Action<string> warn)
    {
        if (furthest is { Reached: true })
        {
            troubles.ForEach(warn);
            if (point is { Revision: null, Time: null } && furthest.EndsBecause.Length > 0)
            {
                warn($"the log goes no further than revision {furthest.Revision}: {furthest.EndsBecause}");
            }

            return furthest;
        }

        string there = furthest is null ? "no backup can be read"
            : string.Create(CultureInfo.InvariantCulture, $"the backups in {root} end at revision {furthest.Revision}")
            + (furthest.Time is { } time ? ", " + RestorePoint.Show(time) : "")
            + (furthest.EndsBecause.Length > 0 ? $" ({furthest.EndsBecause})" : "");
        furthest?.Dispose();
        throw new InvalidDataException(
            $"{point} cannot be restored: {there}{string.Concat(troubles.Select(static t => "; " + t))}. Without --to-revision and "
                + $"--to-time the newest available state is restored");
    }

    private static ReplayedBackup? Try(BackupReplay replay, BackupFolder place, BackupFolder[] later, List<string> troubles)
    {
        try
        {
            return replay.Run(place, later);
        }
        catch (CorruptLogException e)
        {
            // Do not use the exception's message: its advice is for a member's own files.
            troubles.Add($"{e.File} is damaged at offset {e.Offset}: {e.Reason}");
        }
        catch (Exception e) when (e is IOException or InvalidDataException)
        {
            troubles.Add(e.Message);
        }

        return null;
    }

    private static IEnumerable<Chain> Chains(string root, Action<string> warn)
    {
        if (!Directory.Exists(root))
        {
            throw new InvalidDataException($"{root} is not there");
        }

        IEnumerable<string> below = Directory.EnumerateDirectories(root).Where(static d => !BackupHistory.IsOne(d))
            .Order(StringComparer.Ordinal);
        foreach (string member in (string[])[root, .. below])
        {
            foreach (BackupHistory history in BackupHistory.Of(member))
            {
                IReadOnlyList<BackupFolder> places = BackupFolder.Of(history.Directory);
                List<(BackupFolder Place, BackupInfo Info, BackupFolder[] Later)> wholes = [];
                for (int i = 0; i < places.Count; i++)
                {
                    if (places[i].IsFinished && ReadInfo(places[i], warn) is { } info)
                    {
                        wholes.Add((places[i], info, [.. places.Skip(i + 1)]));
                    }
                }

                if (wholes.Count > 0)
                {
                    yield return new Chain(member, history, wholes);
                }
            }
        }
    }

    private static BackupInfo? ReadInfo(BackupFolder place, Action<string> warn)
    {
        try
        {
            return place.ReadInfo();
        }
        catch (Exception e) when (e is InvalidDataException or IOException or UnauthorizedAccessException)
        {
            warn(e.Message);
            return null;
        }
    }

    /// <summary>The full backups of one history of one member, in order.</summary>
    private sealed record Chain(string Member, BackupHistory History,
        IReadOnlyList<(BackupFolder Place, BackupInfo Info, BackupFolder[] Later)> Wholes);

    /// <summary>
    /// Orders replayed backups by history across members. A backup that ends before another member began a new history is older, even if
    /// its revision is higher. A history that one member began for local reasons does not outrank a member whose backup continues.
    /// </summary>
    private sealed class Eras(DateTimeOffset[] starts, DateTimeOffset? until)
    {
        public DateTimeOffset Of(ReplayedBackup replayed)
        {
            DateTimeOffset end = until is { } time && time < replayed.Until ? time : replayed.Until;
            return starts.Where(s => s <= end).DefaultIfEmpty(DateTimeOffset.MinValue).Max();
        }
    }
}
