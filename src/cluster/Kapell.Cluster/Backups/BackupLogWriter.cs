using System.Text;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Servers;
using Kapell.Etcd.Client;
using Kapell.Storage.Backups;

namespace Kapell.Cluster.Backups;

/// <summary>Appends the store's changes to the <see cref="BackupLog"/> of one backup.</summary>
internal sealed class BackupLogWriter
{
    /// <summary>A burst of writes is split into records of about this size, to bound memory use.</summary>
    private const int RecordBytes = 4 << 20;

    private static readonly TimeSpan WatchTimeout = TimeSpan.FromSeconds(30);

    /// <summary>Key prefixes that are not logged. Leases and events are most of the writes, and are stale after a restore.</summary>
    private static readonly string[] LeftOut = ["/registry/leases/", "/registry/masterleases/", "/registry/events/"];

    private readonly ClusterLayout _layout;
    private readonly StoreMembers _members;
    private readonly TimeProvider _time;
    private readonly BackupLog _log;
    private readonly ClusterState _state;
    private long _revision;
    private bool _wasConfirmedVoter;

    /// <exception cref="InvalidDataException">The backup or its log is damaged, or has an earlier recovery phrase.</exception>
    public BackupLogWriter(ClusterLayout layout, string backup, StoreMembers members, TimeProvider time)
    {
        (_layout, _members, _time, Backup) = (layout, members, time, backup);
        string phrase = BackupPhrase.Ensure(layout);
        (BackupFacts facts, _state) = ClusterBackup.ReadHead(backup, phrase);
        _log = new BackupLog(backup, phrase);
        _revision = _log.Repair(facts.Revision)?.Revision ?? facts.Revision;
    }

    public static ReadOnlySpan<byte> Registry => "/registry/"u8;

    public string Backup { get; }

    /// <summary>True if changes of a key are logged.</summary>
    public static bool IsLogged(string key) =>
        key.StartsWith("/registry/", StringComparison.Ordinal) && !LeftOut.Any(p => key.StartsWith(p, StringComparison.Ordinal));

    /// <summary>Appends all changes up to now.</summary>
    /// <returns>False if a new backup is needed: revisions were compacted, or the backup lacks keys that decrypt later changes.</returns>
    /// <exception cref="UpException">The store is unreachable or may be stale. The next call catches up.</exception>
    public async Task<bool> ExtendAsync(CancellationToken stopping)
    {
        string refused = $"the change log of {Path.GetFileName(Backup)} is not extended";
        StoreProgress own = (_wasConfirmedVoter ? await StoreProgress.TryReadVoterAsync(_members, _time, stopping) : null)
            ?? await StoreProgress.ReadAsync(_members, _time, stopping);
        _wasConfirmedVoter = own is { IsLearner: false, ConfirmedAt: not null };
        DateTimeOffset now = own.ConfirmedAt ?? throw StoreProgress.Stale(refused);

        // Read the keys after the status: every secret up to that revision is encrypted with a key that this server already has.
        if (own.Revision < _revision || !ClusterState.Read(_layout).HasKeysAndEpochOf(_state))
        {
            return false;
        }

        using CancellationTokenSource late = new(WatchTimeout, _time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(late.Token, stopping);
        try
        {
            // A learner serves no watch. A record is written even without changes: a restore reaches only up to the last one.
            Append(now, own.Revision, own.Revision == _revision ? [] : await _members.UseAsync(
                own.IsLearner ? _members.Known : [_members.LocalUrl], store => CopyAsync(store, own, now, either.Token)));
        }
        catch (EtcdException e) when (e.Kind == EtcdErrorKind.Compacted)
        {
            return false;
        }
        catch (OperationCanceledException) when (!stopping.IsCancellationRequested)
        {
            throw new UpException($"{refused}: the store sent no changes for {WatchTimeout.TotalSeconds:0} s", "kapell status shows why");
        }

        return true;
    }

    /// <summary>
    /// Reads the changes with one short watch, in a few large batches. A long-lived watch would wake this process for every write.
    /// </summary>
    /// <returns>The changes that are not yet appended.</returns>
    private async Task<Dictionary<string, byte[]?>> CopyAsync(
        EtcdClient store, StoreProgress own, DateTimeOffset now, CancellationToken cancellation)
    {
        Dictionary<string, byte[]?> changes = new(StringComparer.Ordinal);
        await using IEtcdWatch watch = store.Watch(ReadOnlyMemory<byte>.Empty, _revision + 1, progressNotify: false);
        long bytes = 0;
        await foreach (EtcdWatchBatch batch in watch.ReadAllAsync(cancellation))
        {
            bytes += batch.Events.Where(e => e.Entry.ModRevision <= own.Revision).Sum(e => Add(changes, e));
            if (batch.Revision >= own.Revision)
            {
                break;
            }

            if (bytes > RecordBytes)
            {
                Append(now, batch.Revision, changes);
                changes.Clear();
                bytes = 0;
            }
        }

        return changes;
    }

    /// <returns>The bytes added.</returns>
    private static long Add(Dictionary<string, byte[]?> changes, EtcdEvent change)
    {
        string key = Encoding.Latin1.GetString(change.Entry.Key.Span);
        if (!IsLogged(key))
        {
            return 0;
        }

        changes[key] = change.IsDelete ? null : change.Entry.Value.ToArray();
        return key.Length + change.Entry.Value.Length;
    }

    private void Append(DateTimeOffset time, long revision, Dictionary<string, byte[]?> changes)
    {
        _log.Append(new BackupLogRecord(time, _revision, revision, changes));
        _revision = revision;
    }
}
