using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Rpc;
using Kapell.Etcd.Rpc.Calls;
using Kapell.Mvcc;

namespace Kapell.Etcd.Server.Services;

/// <summary>
/// The watches of one Watch call, as a state machine without I/O: requests go in, and <see cref="Collect"/> returns the responses in
/// sending order. <paramref name="signal"/> is called, from any thread, when there may be something to collect.
/// </summary>
internal sealed class WatchSession(int fragmentBytes, WatchCounts counts, Action signal)
{
    private const long NoWatch = -1; // etcd: clientv3.InvalidWatchID

    private readonly Dictionary<long, Watcher> _watchers = [];

    /// <summary>The watchers that may have work, so that one event does not cause a scan of all watchers.</summary>
    private List<Watcher> _noted = [];
    private List<Watcher> _visiting = [];
    private readonly Queue<Answer> _answers = new();
    private long _nextId;
    private bool _progressWanted;
    private bool _progressDue;

    /// <summary>Guards the session's fields and the watcher state that is shared with the applying thread.</summary>
    public Lock Lock { get; } = new();

    public WatchCounts Counts => counts;

    /// <summary>The number of watchers; may be stale.</summary>
    public int WatcherCount => _watchers.Count;

    /// <summary>Signals that there is something to send. Callable from any thread.</summary>
    public void Signal() => signal();

    /// <summary>Marks a watcher as possibly having work. Call under <see cref="Lock"/>.</summary>
    public void Note(Watcher watcher)
    {
        if (!watcher.IsNoted)
        {
            watcher.IsNoted = true;
            _noted.Add(watcher);
        }
    }

    /// <summary>
    /// Creates a watcher, which the caller must register. If the request is refused, queues that response and returns null.
    /// </summary>
    /// <param name="refusal">A reason for refusal that the caller already found, such as missing permission.</param>
    public Watcher? Create(WatchCreateRequest request, string? refusal = null)
    {
        lock (Lock)
        {
            long id = request.WatchId;
            refusal ??= Refusal(request, id);
            if (refusal is not null)
            {
                _answers.Enqueue(new Answer(NoWatch, Created: true, Canceled: true, Reason: refusal));
                return null;
            }

            while (id == 0 && _watchers.ContainsKey(_nextId))
            {
                _nextId++;
            }

            id = id == 0 ? _nextId++ : id;
            Watcher watcher = new(this, id, request);
            _watchers.Add(id, watcher);
            return watcher;
        }
    }

    /// <summary>Subscribes the watcher to the store's changes. Only the store's owner may call this.</summary>
    /// <param name="between">A target to register in the watcher's place, which forwards to it; null for none.</param>
    public void Register(Watcher watcher, MvccStore store, IWatchTarget? between = null)
    {
        bool past = watcher.StartRevision > 0 && watcher.StartRevision <= store.Revision;
        lock (Lock)
        {
            bool compacted = past && watcher.StartRevision < store.CompactRevision;
            watcher.StartAt(compacted ? -1 : past ? store.PositionOf(watcher.StartRevision) : store.LogEnd, past);

            // Queue "created" at registration, with the current revision: the client expects every later event and resumes from there.
            _answers.Enqueue(new Answer(watcher.Id, Created: true, Revision: store.Revision));
            Note(watcher);
        }

        watcher.Between = between;
        store.Watchers.Add(watcher.Key, watcher.End, between ?? watcher);
    }

    /// <summary>Removes a watcher, which the caller must unregister; null for an unknown ID.</summary>
    public Watcher? Remove(long id)
    {
        lock (Lock)
        {
            return _watchers.Remove(id, out Watcher? watcher) ? watcher : null;
        }
    }

    public Watcher[] RemoveAll()
    {
        lock (Lock)
        {
            Watcher[] watchers = [.. _watchers.Values.OrderBy(static w => w.Id)];
            _watchers.Clear();
            return watchers;
        }
    }

    /// <summary>Unsubscribes a removed watcher from the store. Only the store's owner may call this.</summary>
    public static void Unregister(Watcher watcher, MvccStore store)
    {
        if (watcher.Registered)
        {
            watcher.Registered = false;
            watcher.Leave();
            store.Watchers.Remove(watcher.Key, watcher.End, watcher.Between ?? watcher);
        }
    }

    public void AnswerCanceled(long id)
    {
        lock (Lock)
        {
            _answers.Enqueue(new Answer(id, Canceled: true));
        }
    }

    /// <summary>Records a client's progress request.</summary>
    public void WantProgress()
    {
        lock (Lock)
        {
            _progressWanted = true;
        }
    }

    /// <summary>Records that the periodic progress notification is due.</summary>
    public void ProgressDue()
    {
        lock (Lock)
        {
            _progressDue = true;
        }
    }

    /// <summary>
    /// Collects the responses to requests, then the events, so that "created" precedes a watch's events. Returns true if more remain. Call
    /// under the store's read lock.
    /// </summary>
    /// <param name="compacted">Receives the IDs of watches whose position was compacted; the caller must remove them.</param>
    /// <param name="answered">The number of create and cancel responses collected.</param>
    public bool Collect(MvccStore store, ReplyHeader header, List<Reply> replies, List<long> compacted, out int answered)
    {
        bool more = false;
        answered = 0;
        lock (Lock)
        {
            while (_answers.TryDequeue(out Answer? answer))
            {
                replies.Add(answer.Encode(header, store.Revision));
                answered++;
            }

            (_noted, _visiting) = (_visiting, _noted);
            foreach (Watcher watcher in _visiting)
            {
                watcher.IsNoted = false;
                if (!watcher.HasWork || _watchers.GetValueOrDefault(watcher.Id) != watcher)
                {
                    continue;
                }

                int before = replies.Count;
                if (WatchBatch.Take(store, header, watcher, fragmentBytes, replies))
                {
                    watcher.SentSomething |= replies.Count > before;
                    if (watcher.HasWork)
                    {
                        more = true;
                        Note(watcher);
                    }
                }
                else
                {
                    replies.Add(CompactedReply(store, header, watcher));
                    compacted.Add(watcher.Id);
                }
            }

            _visiting.Clear();
            AddProgress(store, header, replies, allSent: !more);
        }

        return more;
    }

    private string? Refusal(WatchCreateRequest request, long id) =>
        request.StartRevision < 0 ? EtcdError.Compacted.Text
        : !request.RangeEnd.IsEmpty && !KeyRange.IsUnbounded(request.RangeEnd.Span)
            && request.Key.Span.SequenceCompareTo(request.RangeEnd.Span) >= 0 ? "mvcc: watcher range is empty"
        : id != 0 && _watchers.ContainsKey(id) ? "mvcc: duplicate watch ID provided on the WatchStream"
        : null;

    private void AddProgress(MvccStore store, ReplyHeader header, List<Reply> replies, bool allSent)
    {
        // A stream-wide progress notification requires every watch to be synced, and must not precede a watch's start revision.
        // etcd: server/storage/mvcc/watchable_store.go progressIfSync
        bool IsThere(Watcher watcher) => watcher.Registered && store.Revision >= watcher.StartRevision;
        if (_progressWanted && allSent && _watchers.Count > 0 && _watchers.Values.All(IsThere))
        {
            _progressWanted = false;
            replies.Add(WatchBatch.Begin(header, store.Revision, NoWatch).Finish());
        }

        if (!_progressDue)
        {
            return;
        }

        _progressDue = false;
        foreach (Watcher watcher in _watchers.Values.Where(w => w.NotifiesProgress && IsThere(w)).OrderBy(static w => w.Id))
        {
            if (!watcher.SentSomething && !watcher.HasWork)
            {
                replies.Add(WatchBatch.Begin(header, store.Revision, watcher.Id).Finish());
            }

            watcher.SentSomething = false;
        }
    }

    private static Reply CompactedReply(MvccStore store, ReplyHeader header, Watcher watcher)
    {
        ReplyWriter writer = WatchBatch.Begin(header, store.Revision, watcher.Id);
        writer.Flag(4, true);
        writer.Number(5, Math.Max(store.CompactRevision, watcher.ResumesAt));
        return writer.Finish();
    }

    private sealed record Answer(long Id, bool Created = false, bool Canceled = false, string? Reason = null, long? Revision = null)
    {
        public Reply Encode(ReplyHeader header, long revision)
        {
            ReplyWriter writer = WatchBatch.Begin(header, Revision ?? revision, Id);
            writer.Flag(3, Created);
            writer.Flag(4, Canceled);
            writer.Text(6, Reason ?? "");
            return writer.Finish();
        }
    }
}
