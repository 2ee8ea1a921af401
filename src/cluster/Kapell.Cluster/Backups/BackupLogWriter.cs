using System.Text;
using Google.Protobuf;
using Grpc.Core;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Servers;
using Kapell.Etcd.Client;
using Kapell.Etcd.Protocol;
using Kapell.Storage.Backups;
using Kapell.Storage.Memory;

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
    private readonly ulong? _store;
    private long _revision;
    private bool _wasConfirmedVoter;

    /// <exception cref="InvalidDataException">The backup or its log is damaged, or has an earlier recovery phrase.</exception>
    public BackupLogWriter(ClusterLayout layout, string backup, StoreMembers members, TimeProvider time)
    {
        (_layout, _members, _time, Backup) = (layout, members, time, backup);
        string phrase = BackupPhrase.Ensure(layout);
        (BackupFacts facts, _state) = ClusterBackup.ReadHead(backup, phrase);
        _store = facts.Store;
        _log = new BackupLog(backup, phrase);
        _revision = _log.Repair(facts.Revision)?.Revision ?? facts.Revision;
    }

    public static ReadOnlySpan<byte> Registry => "/registry/"u8;

    public string Backup { get; }

    /// <summary>True if changes of a key are logged.</summary>
    public static bool IsLogged(string key) =>
        key.StartsWith("/registry/", StringComparison.Ordinal) && !LeftOut.Any(p => key.StartsWith(p, StringComparison.Ordinal));

    /// <summary>Appends all changes up to now.</summary>
    /// <returns>False if a new backup is needed: the store has another history, or later changes need other keys.</returns>
    /// <exception cref="UpException">The store is unreachable or may be stale. The next call catches up.</exception>
    public async Task<bool> ExtendAsync(CancellationToken stopping)
    {
        string refused = $"the change log of {Path.GetFileName(Backup)} is not extended";
        StoreProgress own = (_wasConfirmedVoter ? await StoreProgress.TryReadVoterAsync(_members, _time, stopping) : null)
            ?? await StoreProgress.ReadAsync(_members, _time, stopping);
        _wasConfirmedVoter = own is { IsLearner: false, ConfirmedAt: not null };
        DateTimeOffset now = own.ConfirmedAt ?? throw StoreProgress.Stale(refused);

        // Read the keys after the status: every secret up to that revision is encrypted with a key that this server already has.
        if (own.Revision < _revision || !IsSameHistory())
        {
            return false;
        }

        using CancellationTokenSource late = new(WatchTimeout, _time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(late.Token, stopping);
        IReadOnlyList<string> voters = own.IsLearner ? _members.Known : [_members.LocalUrl]; // a learner serves no watch
        try
        {
            if (own.Revision > _revision)
            {
                return await _members.UseAsync(voters, store => CatchUpAsync(store, own, now, either.Token));
            }

            Append(now, own.Revision, []); // A restore reaches only up to the last record.
        }
        catch (OperationCanceledException) when (!stopping.IsCancellationRequested)
        {
            throw new UpException($"{refused}: the store sent no changes for {WatchTimeout.TotalSeconds:0} s", "kapell status shows why");
        }

        return true;
    }

    private bool IsSameHistory()
    {
        ClusterState now = ClusterState.Read(_layout);
        bool isSameStore = _store is null || _store == _layout.Record.Read().Store;
        return isSameStore && now.HasKeysAndEpochOf(_state) && now.HostedSpec == _state.HostedSpec;
    }

    private async Task<bool> CatchUpAsync(EtcdClient store, StoreProgress own, DateTimeOffset now, CancellationToken cancellation)
    {
        try
        {
            Append(now, own.Revision, await CopyAsync(store, own, now, cancellation));
            return true;
        }
        catch (EtcdException e) when (e.Kind == EtcdErrorKind.Compacted)
        {
            // A restore compacts too, and only the store's id tells the two apart.
            return _store is not null && await TryAppendDifferenceAsync(store, cancellation);
        }
    }

    /// <summary>Bridges compacted revisions. One transaction reads the keys that were written since, and the names of all keys.</summary>
    private async Task<bool> TryAppendDifferenceAsync(EtcdClient store, CancellationToken cancellation)
    {
        RangeRequest all = new() { Key = ByteString.CopyFrom(Registry), RangeEnd = ByteString.CopyFrom(EtcdRange.EndOfPrefix(Registry)) };
        TxnRequest request = new();
        request.Success.Add(new RequestOp { RequestRange = new RangeRequest(all) { MinModRevision = _revision + 1 } });
        request.Success.Add(new RequestOp { RequestRange = new RangeRequest(all) { KeysOnly = true } });
        TxnResponse answer;
        try
        {
            Metadata limit = EtcdClient.ReplyLimit(MemoryBudget.OfProcess.Share(64, int.MaxValue));
            answer = await store.Connection.Kv.TxnAsync(request, limit, cancellationToken: cancellation);
        }
        catch (RpcException e) when (e.StatusCode == StatusCode.ResourceExhausted)
        {
            return false; // The difference is larger than an answer may be.
        }

        if (!IsSameHistory())
        {
            return false;
        }

        static string KeyOf(KeyValue entry) => Encoding.Latin1.GetString(entry.Key.Span);
        Dictionary<string, byte[]?> written = answer.Responses[0].ResponseRange.Kvs.Where(static entry => IsLogged(KeyOf(entry)))
            .ToDictionary(KeyOf, static byte[]? (entry) => entry.Value.ToByteArray());
        Append(_time.GetUtcNow(), answer.Header.Revision, written,
            [.. answer.Responses[1].ResponseRange.Kvs.Select(KeyOf).Where(IsLogged)]);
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

    private void Append(DateTimeOffset time, long revision, Dictionary<string, byte[]?> changes, HashSet<string>? existing = null)
    {
        Check.That(revision >= _revision);
        _log.Append(new BackupLogRecord(time, _revision, revision, changes) { Existing = existing });
        _revision = revision;
    }
}
