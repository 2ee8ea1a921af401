using Kapell.Base;
using Kapell.Mvcc.Values;

namespace Kapell.Mvcc;

/// <summary>Receives the changes from a <see cref="RevisionSource"/>; <paramref name="record"/> is valid only during the call.</summary>
public delegate void RevisionSink(RevisionKey key, in KeyValueRecord record);

/// <summary>
/// Reads the store incrementally in revision order: the state at the compacted revision, then every change since. As a reader of the store,
/// call <see cref="Find"/>, then <see cref="Next"/> until it returns false, then <see cref="Dispose"/> on the same thread. Finally the
/// store's writer calls <see cref="End"/>. Uses 24 bytes for each key that existed at the compacted revision.
/// </summary>
public sealed unsafe class RevisionSource : IDisposable
{
    private const int EntryCost = 16;
    private const int Ahead = 16;

    // With more lost keys, the disk is failing, and the result should not pass for a copy of the store.
    private const int LostKeysMax = 1000;

    private readonly MvccStore _store;
    private readonly bool _unchangedOnly;
    private readonly FoundRevisions _base = new();
    private readonly long _endPosition;
    private byte[] _lastKey = [];
    private long _position;
    private int _nextBase;
    private bool _anything;
    private bool _ended;

    /// <param name="unchangedOnly">
    /// True to include a record from before the compaction only if it is still current at <paramref name="revision"/>. Ignored if no key
    /// exists at that revision.
    /// </param>
    internal RevisionSource(MvccStore store, long revision, bool unchangedOnly = false)
    {
        _store = store;
        _unchangedOnly = unchangedOnly;
        Revision = revision;
        CompactRevision = store.CompactRevision;
        Leases = store.Leases.All();
        _position = store.Log.LowerBound(CompactRevision + 1);
        _endPosition = store.Log.LowerBound(revision + 1);
        store.Pin();
    }

    /// <summary>The last revision that is read.</summary>
    public long Revision { get; }

    /// <summary>The store's compacted revision when the read began.</summary>
    public long CompactRevision { get; }

    /// <summary>The leases that existed when the read began, sorted by ID.</summary>
    public IReadOnlyList<LeaseInfo> Leases { get; }

    /// <summary>
    /// Set it to leave out the records that the sink finds damaged. It then receives the keys whose value at <see cref="Revision"/> is one.
    /// </summary>
    internal List<byte[]>? LostKeys { get; set; }

    /// <summary>
    /// Collects the records that were current at the compacted revision and sorts them. The slow sort runs without the store's lock.
    /// </summary>
    /// <param name="guarded">Runs one step under the store's read lock.</param>
    /// <param name="budget">The approximate number of bytes to scan per step.</param>
    public void Find(Action<Action> guarded, int budget, CancellationToken stopping)
    {
        Check.That(!_base.IsArranged && !_ended);
        bool more = CompactRevision > 0;
        while (more)
        {
            stopping.ThrowIfCancellationRequested();
            guarded(() => more = Collect(budget));
        }

        _base.Arrange();
    }

    /// <summary>Passes about <paramref name="budget"/> more bytes of changes to the sink; false once all are delivered.</summary>
    public bool Next(RevisionSink sink, int budget)
    {
        Check.That(_base.IsArranged && !_ended);
        for (; _nextBase < _base.Count; _nextBase++)
        {
            if (budget <= 0)
            {
                return true;
            }

            // Consecutive revisions are far apart in memory: prefetch, so their cache misses overlap.
            if (_nextBase + Ahead < _base.Count)
            {
                RecordPages.Prefetch(_base[_nextBase + Ahead].Address);
            }

            FoundRevision item = _base[_nextBase];
            budget -= Give(sink, item.Main, item.Address);
        }

        for (; _position < _endPosition; _position++)
        {
            if (budget <= 0)
            {
                return true;
            }

            ref LogItem item = ref _store.Log[_position];
            budget -= Give(sink, item.Main, item.Address);
        }

        return false;
    }

    /// <summary>
    /// Frees the collected records; nothing can be read afterwards. Call it on the reader's thread: with millions of keys it would block
    /// the writer too long.
    /// </summary>
    public void Dispose() => _base.Dispose();

    /// <summary>Unpins the store. The store's writer must call this, whether or not the read was completed.</summary>
    public void End()
    {
        Check.That(!_ended);
        _ended = true;
        _store.Unpin();
    }

    /// <summary>Scans the next part of the index; false once the scan is complete.</summary>
    private bool Collect(int budget)
    {
        KeyIndex index = _store.Index;
        KeyCursor cursor = index.LowerBound(_lastKey);
        for (KeyEntry* entry = index.At(cursor); entry != null; entry = index.At(cursor), budget -= EntryCost)
        {
            if (budget <= 0)
            {
                _lastKey = KeyIndex.Key(entry).ToArray();
                return true;
            }

            Look(entry);
            index.Next(ref cursor);
        }

        return false;
    }

    private void Look(KeyEntry* entry)
    {
        int at = KeyEntry.IndexAt(entry, CompactRevision);
        bool there = at >= 0 && !entry->Items[at].Address.IsTombstone;
        if (_unchangedOnly)
        {
            int now = KeyEntry.IndexAt(entry, Revision);
            if (!_anything && now >= 0 && !entry->Items[now].Address.IsTombstone)
            {
                // A key exists at Revision, so the filter applies after all: discard the records collected without it.
                _anything = true;
                _base.Clear();
            }

            there &= at == now || !_anything;
        }

        if (there)
        {
            RecordAddress address = entry->Items[at].Address;
            _base.Add(new FoundRevision(entry->Items[at].Main, RecordPages.SubOf(address), address));
        }
    }

    private int Give(RevisionSink sink, long main, RecordAddress address)
    {
        KeyValueRecord record = _store.Read(address);
        try
        {
            sink(new RevisionKey(main, RecordPages.SubOf(address), address.IsTombstone), record);
        }
        catch (DamagedValueException) when (LostKeys is { Count: < LostKeysMax })
        {
            if (_store.TryGet(record.Key, Revision, out RecordAddress current) && current == address)
            {
                LostKeys.Add(record.Key.ToArray());
            }
        }

        return _store.LengthOf(address) + EntryCost;
    }
}
