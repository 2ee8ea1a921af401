using Kapell.Base;
using Kapell.Mvcc.Values;

namespace Kapell.Mvcc;

/// <summary>The result of a write: the store's revision, and the half-open range of its changes' positions in the revision log.</summary>
public readonly record struct WriteResult(long Revision, long FirstPosition, long EndPosition);

/// <summary>
/// The multi-version key-value store: all keys at all revisions since the last compaction, in unmanaged memory and, for a large store, in
/// value files. It has a single writer (its owner) and no lock of its own; any number of threads may read while the writer is idle.
/// A write is <see cref="BeginWrite"/>, any number of <see cref="Put"/> and <see cref="DeleteRange"/>, then <see cref="EndWrite"/>.
/// </summary>
public sealed unsafe class MvccStore : IDisposable
{
    private const int CompactedAtOnce = 65536; // Records per step of CompactAtOnce.

    private const int IndexBytesPerKey = 64; // An estimate that does not depend on the key's history.
    private const long Uncounted = -1;

    private readonly RecordPages _pages;
    private readonly Func<Action, Task>? _beside;
    private readonly KeyIndex _index = new();
    private readonly RevisionLog _log = new();
    private readonly Compactor _compactor;
    private bool _writing;
    private bool _retired;
    private RestoreBatch? _restoring;
    private long _firstPosition;
    private long _restoredBytes; // The current records of the loaded checkpoint. They are counted on demand, to keep starts short.
    private long _grownBytes; // The growth of the current records since then.

    /// <summary>Creates an empty store at revision 1.</summary>
    /// <param name="beside">
    /// Runs short background tasks, which prefault memory and index a checkpoint while it is loaded. Null: the writer does all work.
    /// </param>
    public MvccStore(Func<Action, Task>? beside = null)
        : this(beside, null)
    {
    }

    /// <param name="folder">Takes the values once the store outgrows its limit; null keeps them all in memory.</param>
    internal MvccStore(Func<Action, Task>? beside, ValueFolder? folder)
    {
        _beside = beside;
        _pages = new RecordPages(beside, folder);
        _compactor = new Compactor(_pages, _index, _log);
    }

    /// <summary>The current revision. An empty store has revision 1, as in etcd.</summary>
    public long Revision { get; private set; } = 1;

    /// <summary>Revisions below this one can no longer be read; 0 before the first compaction.</summary>
    public long CompactRevision => _compactor.CompactRevision;

    /// <summary>Counters of operations, for metrics.</summary>
    public StoreCounts Counts { get; } = new();

    /// <summary>The leases and their attached keys.</summary>
    public LeaseTable Leases { get; } = new();

    /// <summary>The registered watchers, which <see cref="EndWrite"/> notifies.</summary>
    public WatchHub Watchers { get; private set; } = new();

    /// <summary>The number of keys in the index, including deleted keys that await compaction.</summary>
    public long KeyCount => _index.Count;

    /// <summary>The number of keys that exist at the current revision.</summary>
    public long LiveKeyCount => _index.LiveCount;

    /// <summary>The bytes of whole records and index entries, which count towards the quota.</summary>
    public long LiveBytes => RecordBytes + _index.Bytes;

    /// <summary>The same with the dead and the free space of the record pages.</summary>
    public long AllocatedBytes => _pages.AllocatedBytes + SavedBytes + _index.Bytes;

    /// <summary>The part of <see cref="LiveBytes"/> that takes no memory, because values are kept as deltas or in files.</summary>
    public long SavedBytes => _pages.SavedBytes;

    /// <summary>The position in the revision log that the next change will get.</summary>
    public long LogEnd => _log.End;

    /// <summary>Null while all values are in memory.</summary>
    internal ValueLog? Values => _pages.Values;

    /// <summary>About the size of a checkpoint that names the value files.</summary>
    internal long BytesWithoutFiles => Values is null ? LiveBytes : LiveBytes - SavedBytes;

    internal RecordPages Pages => _pages;

    internal long RecordBytes => _pages.LiveBytes + SavedBytes;

    private uint NextSub => checked((uint)(_log.End - _firstPosition));

    internal KeyIndex Index => _index;

    internal RevisionLog Log => _log;

    internal Compactor Compactor => _compactor;

    /// <summary>The revision that reads see: the current one, or the next one inside a write that has changed something.</summary>
    public long ViewRevision => _writing && _log.End > _firstPosition ? Revision + 1 : Revision;

    /// <summary>Returns the bytes of the keys that exist, and the bytes of old revisions that a compaction would free.</summary>
    public (long Data, long History) MeasureUsage()
    {
        if (_restoredBytes == Uncounted)
        {
            _restoredBytes = CountCurrentBytes() - _grownBytes; // Concurrent readers compute the same value.
        }

        long current = _restoredBytes + _grownBytes;
        Check.That(current >= 0 && current <= RecordBytes);
        return (current + (LiveKeyCount * IndexBytesPerKey), RecordBytes - current);
    }

    /// <summary>Parses the record at an address. The result is valid only until the store is next changed.</summary>
    public KeyValueRecord Read(RecordAddress address) => _pages.Parse(address);

    /// <summary>The encoded record at an address, valid only until the store is next changed. May allocate.</summary>
    public ReadOnlySpan<byte> ReadBytes(RecordAddress address) => _pages.Read(address);

    /// <summary>The length of the encoded record at an address.</summary>
    public int LengthOf(RecordAddress address) => RecordPages.LengthOf(address);

    /// <summary>Copies the encoded record at an address, without an allocation.</summary>
    public void CopyTo(RecordAddress address, Span<byte> into) => _pages.CopyTo(address, into);

    /// <summary>Checks whether a revision can be read; zero or less means the current one.</summary>
    public RevisionStatus CheckRevision(long revision) =>
        revision > ViewRevision ? RevisionStatus.Future
        : revision > 0 && revision < CompactRevision ? RevisionStatus.Compacted
        : RevisionStatus.Ok;

    /// <summary>Runs a range query to completion and stores its records in <paramref name="result"/>.</summary>
    public RevisionStatus Range(scoped in RangeQuery query, RangeResult result) => Range(query, result, int.MaxValue);

    /// <summary>
    /// Starts a range query that scans at most <paramref name="keysMax"/> keys. If <see cref="RangeResult.IsWhole"/> is then false, pin the
    /// store before it changes and call <see cref="GoOn"/> until it is true. The result is consistent as of this call.
    /// </summary>
    public RevisionStatus Range(scoped in RangeQuery query, RangeResult result, int keysMax)
    {
        Counts.CountRange();
        result.Clear();
        result.StoreRevision = ViewRevision;
        RevisionStatus status = CheckRevision(query.Revision);
        if (status == RevisionStatus.Ok)
        {
            result.At = query.Revision <= 0 ? ViewRevision : query.Revision;
            RangeReader.Read(this, query, result, keysMax);
        }

        return status;
    }

    /// <summary>Continues an incomplete range query; the query must be the one that started it.</summary>
    public void GoOn(scoped in RangeQuery query, RangeResult result, int keysMax)
    {
        Check.That(!result.IsWhole);
        RangeReader.Read(this, query, result, keysMax);
    }

    /// <summary>Finds the record of a key at a revision (0: the current one); false if the key does not exist there.</summary>
    public bool TryGet(ReadOnlySpan<byte> key, long revision, out RecordAddress address)
    {
        address = default;
        KeyEntry* entry = _index.Find(key);
        if (entry == null)
        {
            return false;
        }

        int at = KeyEntry.IndexAt(entry, revision <= 0 ? ViewRevision : revision);
        if (at < 0 || entry->Items[at].Address.IsTombstone)
        {
            return false;
        }

        address = entry->Items[at].Address;
        return true;
    }

    /// <summary>Starts a write, whose changes all get the next revision.</summary>
    public void BeginWrite()
    {
        Check.That(!_writing);
        Values?.WriteIfDue();
        _writing = true;
        _firstPosition = _log.End;
    }

    /// <summary>Sets a key's value within a write. The lease must exist, or be 0 for none.</summary>
    public void Put(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value, long lease)
    {
        Check.That(_writing);
        Counts.Puts++;
        Counts.PutBytes += key.Length + value.Length;
        long main = Revision + 1;
        long create = main;
        long version = 1;
        long leaseBefore = 0;
        bool known = _index.TryFind(key, out KeyCursor cursor);
        KeyEntry* entry = known ? _index.At(cursor) : null;
        if (known && IsAlive(entry))
        {
            KeyValueRecord before = Read(entry->Newest.Address);
            create = before.CreateRevision;
            version = before.Version + 1;
            leaseBefore = before.Lease;
            _grownBytes -= RecordPages.BytesOf(entry->Newest.Address);
        }

        int size = KeyValueRecord.SizeOf(key.Length, value.Length, create, main, version, lease);
        NewRecord record = _pages.Reserve(size, value.Length, NextSub, tombstone: false);
        KeyValueRecord.Write(record.Bytes, key, value, create, main, version, lease);
        RecordAddress address = _pages.Add(record);
        _grownBytes += RecordPages.BytesOf(address);
        RevisionItem item = new() { Main = main, Address = address };
        if (known)
        {
            _index.Append(entry, item);
        }
        else
        {
            entry = _index.Insert(cursor, item);
        }

        ChangeLease(entry, leaseBefore, lease);
        _log.Add(main, address);
    }

    /// <summary>
    /// Deletes the keys of a range within a write and returns their number. Adds their last records to <paramref name="deleted"/> unless it
    /// is null.
    /// </summary>
    public long DeleteRange(ReadOnlySpan<byte> key, ReadOnlySpan<byte> end, List<RecordAddress>? deleted)
    {
        Check.That(_writing);
        Counts.Deletes++;
        long count = 0;
        KeyCursor cursor = _index.LowerBound(key);
        KeyCursor last = _index.EndOf(cursor, key, end);
        for (; cursor.IsBefore(last); _index.Next(ref cursor))
        {
            KeyEntry* entry = _index.At(cursor);
            if (IsAlive(entry))
            {
                deleted?.Add(entry->Newest.Address);
                Bury(entry);
                count++;
            }
        }

        return count;
    }

    /// <summary>Ends the write as one revision and notifies the watchers. A write without changes creates no revision.</summary>
    public WriteResult EndWrite()
    {
        Check.That(_writing);
        _writing = false;
        if (_log.End > _firstPosition)
        {
            Revision++;
        }

        if (Watchers.Count > 0)
        {
            for (long position = _firstPosition; position < _log.End; position++)
            {
                RecordAddress address = _log[position].Address;
                Watchers.Publish(RecordPages.KeyOf(address), position, address.IsTombstone);
            }
        }

        return new WriteResult(Revision, _firstPosition, _log.End);
    }

    /// <summary>Deletes the keys of the lease, then the lease; false when it does not exist.</summary>
    public bool RevokeLease(long id)
    {
        Check.That(_writing);
        if (!Leases.Contains(id))
        {
            return false;
        }

        // Sort the keys, so every member deletes them in the same order.
        // etcd: server/lease/lessor.go Revoke
        nint[] keys = Leases.KeysOf(id);
        Array.Sort(keys, static (a, b) => KeyIndex.Key((KeyEntry*)a).SequenceCompareTo(KeyIndex.Key((KeyEntry*)b)));
        foreach (nint key in keys)
        {
            Bury((KeyEntry*)key);
        }

        Leases.Remove(id);
        return true;
    }

    /// <summary>Copies of the keys attached to a lease, sorted; empty for an unknown lease.</summary>
    public List<byte[]> KeysOfLease(long id)
    {
        List<byte[]> keys = [];
        foreach (nint key in Leases.KeysOf(id))
        {
            keys.Add(KeyIndex.Key((KeyEntry*)key).ToArray());
        }

        keys.Sort(static (a, b) => a.AsSpan().SequenceCompareTo(b));
        return keys;
    }

    /// <summary>
    /// Compacts the history: revisions below <paramref name="revision"/> can no longer be read. <see cref="Maintain"/> frees their memory
    /// later.
    /// </summary>
    public RevisionStatus Compact(long revision)
    {
        Check.That(!_writing);
        if (revision <= CompactRevision)
        {
            // Before the first compaction, compacting to revision 0 is a no-op, because etcd's compacted revision starts at -1.
            // etcd: server/storage/mvcc/kvstore.go updateCompactRev
            return revision == 0 && CompactRevision == 0 ? RevisionStatus.Ok : RevisionStatus.Compacted;
        }

        if (revision > Revision)
        {
            return RevisionStatus.Future;
        }

        _compactor.Begin(revision);
        return RevisionStatus.Ok;
    }

    /// <summary>
    /// Raises the current revision and compacts to it, so clients with revisions from before a restore get a compaction error.
    /// </summary>
    /// <remarks>etcd: etcdutl/snapshot/v3_snapshot.go modifyLatestRevision</remarks>
    /// <param name="revision">The new revision, above the current one.</param>
    public void Bump(long revision)
    {
        Check.That(!_writing && revision > Revision);
        Revision = revision;
        CompactAtOnce(revision);
    }

    /// <summary>Compacts and frees the memory synchronously. Only for a store that serves no requests yet.</summary>
    internal void CompactAtOnce(long revision)
    {
        Check.That(Readers == 0 && Compact(revision) == RevisionStatus.Ok);
        while (Maintain(CompactedAtOnce))
        {
        }
    }

    /// <summary>
    /// Frees compacted history, about <paramref name="budget"/> records per call; false if nothing is left to do or the store is pinned.
    /// </summary>
    /// <param name="upTo">The highest compacted revision whose history may be freed.</param>
    public bool Maintain(int budget, long upTo = long.MaxValue)
    {
        Check.That(!_writing);
        return _compactor.Step(budget, upTo);
    }

    /// <summary>True while a compaction has records left to free. Freeing waits until <see cref="Readers"/> is zero.</summary>
    public bool IsCompacting => _compactor.IsPruning;

    /// <summary>True while <see cref="Maintain"/> only defragments mostly live pages, which is not urgent.</summary>
    public bool IsTidying => _compactor.IsTidying;

    /// <summary>Records that compactions have freed since the store was opened.</summary>
    public long CompactedRecords => _compactor.Freed;

    /// <summary>The number of incremental readers that pin the store, such as a checkpoint, a snapshot or a hash.</summary>
    public int Readers => _compactor.Pins;

    /// <summary>The position in the revision log of the first change at or after a revision, which must not be compacted.</summary>
    public long PositionOf(long revision) => _log.LowerBound(Math.Max(revision, CompactRevision));

    /// <summary>
    /// Reads the change at a position of the revision log; false if it may have been freed. Freeing happens some time after the compaction,
    /// so a watcher that was notified just before it still gets the change.
    /// </summary>
    public bool ReadChange(long position, out long revision, out RecordAddress address)
    {
        if (position < _log.Start || _log[position].Main < _compactor.FreedBelow)
        {
            (revision, address) = (0, default);
            return false;
        }

        ref LogItem item = ref _log[position];
        (revision, address) = (item.Main, item.Address);
        return true;
    }

    /// <summary>
    /// Starts a consistent checkpoint that is read incrementally while writes continue. Pins the store until it is ended.
    /// </summary>
    public CheckpointSource BeginCheckpoint() => new(this, files: null);

    /// <summary>Starts a checkpoint that names the store's value files, if it has any. Only the store's writer may call it.</summary>
    internal CheckpointSource BeginLocalCheckpoint() => new(this, Values?.Seal());

    /// <summary>Takes over the watchers of the store that this one replaces, and notifies them.</summary>
    public void AdoptWatchers(MvccStore former)
    {
        Check.That(Watchers.Count == 0);
        Watchers = former.Watchers;
        former.Watchers = new WatchHub();
        Watchers.Moved(former, this);
    }

    /// <summary>Starts a consistent, incremental read of the store in revision order. Pins the store until it is ended.</summary>
    public RevisionSource BeginRevisions() => new(this, Revision);

    /// <summary>Starts an incremental hash of the store at a readable revision. Pins the store until it is ended.</summary>
    public StoreHash BeginHash(long revision) => new(new RevisionSource(this, revision, unchangedOnly: true));

    /// <summary>
    /// Frees all keys and values, to make room for the store that replaces this one. Only <see cref="AdoptWatchers"/> may still read it.
    /// </summary>
    public void FreeRecords()
    {
        Check.That(Readers == 0);
        _index.Dispose();
        _pages.Dispose();
    }

    /// <summary>Disposes a replaced store as soon as no incremental reader pins it.</summary>
    public void Retire()
    {
        _retired = true;
        DisposeWhenUnread();
    }

    /// <summary>Frees all memory immediately; use <see cref="Retire"/> if the store may be pinned.</summary>
    public void Dispose()
    {
        _restoring?.Abandon();
        _log.Dispose();
        _index.Dispose();
        _pages.Dispose();
    }

    /// <summary>
    /// Prevents records from being freed or moved until <see cref="Unpin"/>, for an incremental reader. A reader or the writer may call it.
    /// </summary>
    public void Pin() => _compactor.Pin();

    /// <summary>Ends one <see cref="Pin"/>. Only the store's writer may call it.</summary>
    public void Unpin()
    {
        _compactor.Unpin();
        DisposeWhenUnread();
    }

    /// <summary>Starts loading a checkpoint: sets the revisions, before any record is restored.</summary>
    internal void RestoreBegin(long revision, long compactRevision)
    {
        Check.That(_log.End == 0 && _index.Count == 0);
        _restoring = new RestoreBatch(_index, _beside ?? (static work =>
        {
            work();
            return Task.CompletedTask;
        }));
        _pages.BeginStart();
        Revision = revision;
        _compactor.Restore(compactRevision);
    }

    /// <summary>
    /// Restores one record of a checkpoint. A record older than the compaction goes into the index but not the revision log.
    /// </summary>
    /// <exception cref="FormatException">The record is malformed or out of order.</exception>
    /// <param name="place">The place of the whole record, if <paramref name="bytes"/> lack the value.</param>
    internal void RestoreRecord(ReadOnlySpan<byte> bytes, uint sub, bool tombstone, bool inLog, ValuePlace? place = null)
    {
        KeyValueRecord record = KeyValueRecord.ParseWithKey(bytes);
        RecordAddress address;
        if (place is not null)
        {
            address = _pages.Restore(record, place.Value, sub);
        }
        else
        {
            Values?.WriteIfDue();
            NewRecord copy = _pages.Reserve(bytes.Length, record.Value.Length, sub, tombstone);
            bytes.CopyTo(copy.Bytes);
            address = _pages.Add(copy);
        }

        RevisionItem item = new() { Main = record.ModRevision, Address = address };
        if (inLog)
        {
            _log.Add(record.ModRevision, address);
            _restoring!.Add(item);
        }
        else
        {
            _index.Restore(record.Key, item);
        }
    }

    /// <summary>
    /// Finishes loading and attaches the keys to their leases. As in etcd, a key whose lease does not exist stays unattached.
    /// </summary>
    /// <remarks>etcd: server/storage/mvcc/kvstore.go restore</remarks>
    /// <exception cref="FormatException">The records contradict each other.</exception>
    internal void RestoreEnd(long revision)
    {
        Check.That(revision >= Revision);
        _pages.EndStart();
        _restoring!.Flush();
        _restoring = null;
        _restoredBytes = Uncounted;
        Revision = revision;
        if (Leases.Count == 0)
        {
            return;
        }

        KeyCursor cursor = _index.LowerBound([]);
        for (KeyEntry* entry = _index.At(cursor); entry != null; entry = _index.At(cursor))
        {
            long lease = Read(entry->Newest.Address).Lease;
            if (Leases.Contains(lease))
            {
                Leases.Attach(lease, (nint)entry);
            }

            _index.Next(ref cursor);
        }
    }

    private long CountCurrentBytes()
    {
        long bytes = 0;
        KeyCursor cursor = _index.LowerBound([]);
        for (KeyEntry* entry = _index.At(cursor); entry != null; entry = _index.At(cursor))
        {
            bytes += IsAlive(entry) ? RecordPages.BytesOf(entry->Newest.Address) : 0;
            _index.Next(ref cursor);
        }

        return bytes;
    }

    private void DisposeWhenUnread()
    {
        if (_retired && _compactor.Pins == 0)
        {
            Dispose();
        }
    }

    private void Bury(KeyEntry* entry)
    {
        long main = Revision + 1;
        KeyValueRecord before = Read(entry->Newest.Address);
        ReadOnlySpan<byte> key = before.Key;
        ChangeLease(entry, before.Lease, 0);
        _grownBytes -= RecordPages.BytesOf(entry->Newest.Address);
        int size = KeyValueRecord.SizeOf(key.Length, 0, 0, main, 0, 0);
        RecordAddress address = _pages.Append(size, NextSub, tombstone: true, out Span<byte> into);
        KeyValueRecord.Write(into, key, default, 0, main, 0, 0);
        _index.Append(entry, new RevisionItem { Main = main, Address = address });
        _log.Add(main, address);
    }

    private void ChangeLease(KeyEntry* entry, long before, long after)
    {
        if (before != 0 && before != after)
        {
            Leases.Detach(before, (nint)entry);
        }

        if (after != 0)
        {
            Leases.Attach(after, (nint)entry);
        }
    }

    private static bool IsAlive(KeyEntry* entry) => !entry->Newest.Address.IsTombstone;
}
