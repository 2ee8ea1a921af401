using Kapell.Etcd.Protocol;
using Kapell.Mvcc;

namespace Kapell.Etcd.Server.Services;

/// <summary>
/// One watch: a cursor in the store's change log. While synced, it is handed the positions of its events (<see cref="Offer"/>). It becomes
/// unsynced when too many are pending or it starts in the past, and then scans the log itself without blocking writers. The session's lock
/// guards all shared state.
/// </summary>
internal sealed class Watcher : IWatchTarget
{
    // With more pending events than this, rescanning the log is cheaper than queueing.
    private const int PendingMax = 8192;

    private readonly WatchSession _session;
    private readonly bool _noPut;
    private readonly bool _noDelete;

    /// <summary>The positions of pending events. Null when empty, to save memory with a million idle watches.</summary>
    private Queue<long>? _pending;

    public Watcher(WatchSession session, long id, WatchCreateRequest request)
    {
        _session = session;
        Id = id;
        Key = KeyOf(request);
        End = request.RangeEnd.ToByteArray();
        StartRevision = request.StartRevision;
        PreviousValues = request.PrevKv;
        Fragments = request.Fragment;
        NotifiesProgress = request.ProgressNotify;
        _noPut = request.Filters.Contains(WatchCreateRequest.Types.FilterType.Noput);
        _noDelete = request.Filters.Contains(WatchCreateRequest.Types.FilterType.Nodelete);
    }

    public long Id { get; }

    /// <summary>Returns the start of the watched range; an empty key means the smallest key, "\0".</summary>
    public static byte[] KeyOf(WatchCreateRequest request) => request.Key.IsEmpty ? [0] : request.Key.ToByteArray();

    public byte[] Key { get; }

    public byte[] End { get; }

    /// <summary>The first revision to deliver; zero for changes from now on.</summary>
    public long StartRevision { get; }

    public bool PreviousValues { get; }

    public bool Fragments { get; }

    public bool NotifiesProgress { get; }

    /// <summary>True if events were sent since the last progress interval.</summary>
    public bool SentSomething { get; set; }

    /// <summary>True while the watcher is subscribed to the store's changes.</summary>
    public bool Registered { get; set; }

    /// <summary>The target registered with the store in this watcher's place; null if the watcher itself is registered.</summary>
    public IWatchTarget? Between { get; set; }

    /// <summary>True while the watcher is in the session's list of those with work. Guarded by the session's lock.</summary>
    public bool IsNoted { get; set; }

    /// <summary>True while the watcher is unsynced and scans the log from <see cref="Next"/>.</summary>
    public bool Lags { get; private set; }

    public long Next { get; private set; }

    /// <summary>The revision after one that was too large to send. The client is told that the history begins there.</summary>
    public long ResumesAt { get; set; }

    public bool HasWork => Registered && (Lags || _pending is not null);

    /// <summary>Sets the start position at registration. Call under the session's lock.</summary>
    public void StartAt(long position, bool inThePast)
    {
        Next = position;
        SetLags(inThePast);
        Registered = true;
    }

    public void Offer(long position, bool tombstone)
    {
        if (tombstone ? _noDelete : _noPut)
        {
            return;
        }

        lock (_session.Lock)
        {
            if (!Lags && _pending?.Count == PendingMax)
            {
                // The queue is full. Its events are sent first, then the log is scanned from this position.
                SetLags(true);
                Next = position;
            }

            if (!Lags)
            {
                (_pending ??= new Queue<long>()).Enqueue(position);
            }

            _session.Note(this);
        }

        _session.Signal();
    }

    public void Moved(MvccStore former, MvccStore store)
    {
        lock (_session.Lock)
        {
            long place = _pending is { } waiting ? waiting.Peek() : Lags ? Next : former.LogEnd;
            long revision = place >= former.LogEnd ? former.Revision + 1 : former.ReadChange(place, out long at, out _) ? at : 0;
            _pending = null;
            SetLags(true);
            _session.Note(this);

            // Skip ahead to the start revision, because compaction of earlier changes loses nothing.
            revision = Math.Max(revision, StartRevision);

            // Position -1 lies before the log's start, so the next read reports the watch as compacted.
            Next = revision < store.CompactRevision ? -1 : store.PositionOf(revision);
        }

        _session.Signal();
    }

    /// <summary>Returns the position of the next event, or null. Call under the session's lock and the store's read lock.</summary>
    public long? Peek(MvccStore store)
    {
        if (_pending is { } waiting)
        {
            return waiting.Peek();
        }

        while (Lags)
        {
            if (Next >= store.LogEnd)
            {
                // The watcher is synced again. The read lock ensures that no change is missed before the next Offer.
                SetLags(false);
                return null;
            }

            if (!store.ReadChange(Next, out _, out RecordAddress address) || Matches(store, address))
            {
                return Next;
            }

            Next++;
        }

        return null;
    }

    public void Advance(bool sent)
    {
        _session.Counts.Sent(sent ? 1 : 0);
        if (!TakePending())
        {
            Next++;
        }
    }

    /// <summary>
    /// Skips a compacted position if it precedes the watch's start revision. Returns false if wanted events were compacted.
    /// </summary>
    public bool SkipUnwanted(MvccStore store)
    {
        if (StartRevision < store.CompactRevision)
        {
            return false;
        }

        if (!TakePending())
        {
            Next = store.PositionOf(StartRevision);
        }

        return true;
    }

    /// <summary>Removes an ended watch from the count of unsynced watchers.</summary>
    public void Leave() => SetLags(false);

    private bool TakePending()
    {
        if (_pending is null)
        {
            return false;
        }

        _pending.Dequeue();
        if (_pending.Count == 0)
        {
            _pending = null;
        }

        return true;
    }

    private void SetLags(bool lags)
    {
        if (lags != Lags)
        {
            Lags = lags;
            _session.Counts.Lagging(lags ? 1 : -1);
        }
    }

    private bool Matches(MvccStore store, RecordAddress address) =>
        !(address.IsTombstone ? _noDelete : _noPut) && KeyRange.Contains(Key, End, store.Read(address).Key);
}
