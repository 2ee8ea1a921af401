using Kapell.Base;

namespace Kapell.Mvcc;

/// <summary>
/// Incrementally frees the records that a compaction made unreachable. It walks the revision log up to the compacted revision: only a
/// logged change can have superseded a record, so the work is proportional to the changes, not the keys. Then it evacuates pages that are
/// mostly dead, and others while there is too much dead space overall. A tombstone at exactly the compacted revision is kept, because a
/// watch may still start there.
/// </summary>
internal sealed unsafe class Compactor(RecordPages pages, KeyIndex index, RevisionLog log)
{
    private const int SparseLookups = 64;

    private readonly ValueMover _values = new(pages);
    private int _pins;
    private long _next;
    private bool _pruning;
    private long _target;
    private bool _walking;
    private PageWalk _walk;

    public long CompactRevision { get; private set; }

    /// <summary>True while compacted changes remain to be pruned from the index.</summary>
    public bool IsPruning => _pruning || CompactRevision > _target;

    /// <summary>Changes before this revision may already be freed.</summary>
    public long FreedBelow => _target;

    /// <summary>True while mostly live pages are evacuated, which is not urgent.</summary>
    public bool IsTidying { get; private set; }

    /// <summary>Records freed since the store was opened.</summary>
    public long Freed { get; private set; }

    /// <summary>The number of incremental readers, such as a checkpoint. Nothing is freed while it is above zero.</summary>
    public int Pins => Volatile.Read(ref _pins);

    /// <summary>Suspends freeing. A reader or the writer of the store may call it.</summary>
    public void Pin() => Interlocked.Increment(ref _pins);

    /// <summary>Ends one <see cref="Pin"/>. Only the store's writer may call it.</summary>
    public void Unpin() => Interlocked.Decrement(ref _pins);

    public void Begin(long revision)
    {
        Check.That(revision > CompactRevision);
        CompactRevision = revision;
    }

    public void Restore(long revision) => CompactRevision = _target = revision;

    /// <param name="upTo">The highest compacted revision that may be pruned in this step.</param>
    public bool Step(int budget, long upTo)
    {
        if (Pins > 0)
        {
            return false;
        }

        if (!_pruning && Math.Min(CompactRevision, upTo) > _target)
        {
            _target = Math.Min(CompactRevision, upTo);
            _next = log.Start;
            _pruning = true;
        }

        if (_pruning)
        {
            IsTidying = false;
            Prune(budget);
            return true;
        }

        // Values move first: their pass over the pages would miss the records that an evacuation moves.
        if (_values.Step(budget))
        {
            IsTidying = false;
            return true;
        }

        return log.GiveBack() || Evacuate(budget);
    }

    private void Prune(int budget)
    {
        for (; budget > 0 && _next < log.End && log[_next].Main <= _target; budget--, _next++)
        {
            LogItem item = log[_next];

            // The change's own record is still readable: only older records, or the change itself if it is a tombstone, are released below.
            bool found = index.TryFind(RecordPages.KeyOf(item.Address), out KeyCursor cursor);
            Check.That(found);
            KeyEntry* entry = index.At(cursor);
            bool buried = item.Address.IsTombstone && item.Main < _target;
            int dead = (buried ? KeyEntry.IndexOf(entry, item) : KeyEntry.IndexAt(entry, item.Main - 1)) + 1;
            for (int i = 0; i < dead; i++)
            {
                pages.Release(entry->Items[i].Address);
            }

            Freed += dead;
            if (dead == entry->Count)
            {
                index.RemoveAt(cursor);
            }
            else if (dead > 0)
            {
                index.DropOldest(entry, dead);
            }
        }

        if (_next == log.End || log[_next].Main > _target)
        {
            log.TrimTo(log.LowerBound(_target));
            _pruning = false;
        }
    }

    private bool Evacuate(int budget)
    {
        if (!_walking)
        {
            _walking = pages.FindSparse(SparseLookups, out _walk, out bool isSparse);
            IsTidying = _walking && !isSparse;
            if (!_walking)
            {
                return false;
            }
        }

        for (; budget > 0; budget--)
        {
            if (!pages.Walk(ref _walk, out RecordAddress address))
            {
                _walking = false;
                return true;
            }

            Move(address);
        }

        return true;
    }

    private void Move(RecordAddress from)
    {
        KeyValueRecord record = pages.Parse(from);
        KeyEntry* entry = index.Find(record.Key);
        Check.That(entry != null);
        int at = KeyEntry.IndexOf(entry, new LogItem { Main = record.ModRevision, Address = from });
        RecordAddress old = entry->Items[at].Address;
        RecordAddress moved = pages.Move(old);
        entry->Items[at].Address = moved;
        for (long position = log.LowerBound(record.ModRevision);
            position < log.End && log[position].Main == record.ModRevision;
            position++)
        {
            if (log[position].Address == old)
            {
                log[position].Address = moved;
            }
        }
    }
}
