using System.Text;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Servers;
using Kapell.Etcd.Client;

namespace Kapell.Cluster.Backups;

/// <summary>Appends the store's changes to the <see cref="BackupLog"/> of one backup.</summary>
internal sealed class BackupLogWriter
{
    /// <summary>A flood of writes is divided into records of about this size, which bounds the memory.</summary>
    private const int RecordBytes = 4 << 20;

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(30);

    /// <summary>Heartbeats and events: they are most of the writes, and outdated when a cluster is restored.</summary>
    private static readonly string[] LeftOut = ["/registry/leases/", "/registry/masterleases/", "/registry/events/"];

    private readonly ClusterLayout _layout;
    private readonly StoreMembers _members;
    private readonly int _etcdPort;
    private readonly TimeProvider _time;
    private readonly BackupLog _log;
    private readonly ClusterState _state;
    private long _revision;

    /// <exception cref="InvalidDataException">The backup is damaged, or has a former phrase.</exception>
    public BackupLogWriter(ClusterLayout layout, string backup, int etcdPort, TimeProvider time)
    {
        (_layout, _etcdPort, _time, Backup) = (layout, etcdPort, time, backup);
        _members = new StoreMembers(layout, etcdPort, time);
        string phrase = BackupPhrase.Ensure(layout);
        (BackupFacts facts, _state) = ClusterBackup.ReadHead(backup, phrase);
        _log = new BackupLog(backup, phrase);
        _revision = _log.Repair()?.Revision ?? facts.Revision;
    }

    public string Backup { get; }

    /// <summary>Appends all changes up to now. Without a store that answers it appends nothing, and the next call catches up.</summary>
    /// <returns>False when this log cannot go on: changes were compacted away, or the backup lacks keys that later changes need.</returns>
    public async Task<bool> ExtendAsync(CancellationToken stopping)
    {
        if (await _members.OwnStatusAsync(stopping) is not { } own)
        {
            return true;
        }

        // After the status: a secret up to its revision is encrypted with a key that this server has by now.
        if (own.Revision < _revision || !ClusterState.Read(_layout).HasKeysAndEpochOf(_state))
        {
            return false;
        }

        using CancellationTokenSource late = new(Patience, _time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(late.Token, stopping);
        try
        {
            await CopyAsync(own, either.Token);
        }
        catch (EtcdException e) when (e.Kind == EtcdErrorKind.Compacted)
        {
            return false;
        }
        catch (OperationCanceledException) when (!stopping.IsCancellationRequested)
        {
            // The watch timed out because the store has no leader. The next call catches up.
        }

        return true;
    }

    /// <summary>One short watch gets the changes in a few large batches; a lasting one would wake this process for every write.</summary>
    private async Task CopyAsync(EtcdStatus own, CancellationToken cancellation)
    {
        DateTimeOffset now = _time.GetUtcNow();
        Dictionary<string, byte[]?> changes = new(StringComparer.Ordinal);
        if (own.Revision > _revision)
        {
            // A learner serves no watch.
            await using EtcdClient store = new(_members.Options(own.IsLearner ? _members.Known : [$"https://127.0.0.1:{_etcdPort}"]),
                _time);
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
        }

        Append(now, own.Revision, changes); // also without changes: the log's last time is how far a restore reaches
    }

    /// <returns>The bytes added.</returns>
    private static long Add(Dictionary<string, byte[]?> changes, EtcdEvent change)
    {
        string key = Encoding.Latin1.GetString(change.Entry.Key.Span);
        if (!key.StartsWith("/registry/", StringComparison.Ordinal) || LeftOut.Any(p => key.StartsWith(p, StringComparison.Ordinal)))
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
