using Kapell.Machinery;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler.Queue;

/// <summary>
/// Pods that wait for a node (upstream: scheduling_queue.go): ready ones by priority, then age; those that were refused wait until
/// something changed that may help, or five minutes, and are backed off for a time that doubles. Time is passed in; one owner.
/// </summary>
/// <param name="backoffInitial">After the first refusal.</param>
/// <param name="backoffMax">After many.</param>
public sealed class SchedulingQueue(TimeSpan backoffInitial, TimeSpan backoffMax)
{
    private static readonly TimeSpan UnschedulableMax = TimeSpan.FromMinutes(5);
    private readonly Dictionary<string, Waiting> _pods = new(StringComparer.Ordinal);
    private readonly SortedSet<Waiting> _active = new(Waiting.ByPriorityThenAge);
    private readonly HashSet<Waiting> _refused = []; // those in Place.Unschedulable
    private readonly HashSet<Waiting> _backoff = []; // those in Place.Backoff
    private long _sequence;
    private long _moves;
    private DateTimeOffset _nothingDueBefore = DateTimeOffset.MaxValue; // so that a long queue is not looked through for each pod

    private enum Place
    {
        Active,
        Backoff,
        Unschedulable,
        InFlight,
    }

    public int Count => _pods.Count;

    internal (int Active, int Backoff, int Unschedulable) Pending => (_active.Count, _backoff.Count, _refused.Count);

    /// <summary>How often a pod in the queue was tried, and when it came.</summary>
    internal (int Attempts, DateTimeOffset Since) HistoryOf(string uid) => (_pods[uid].Attempts, _pods[uid].Since);

    /// <summary>Adds a pod, or takes its new form; a changed pod that was refused is tried again.</summary>
    public void AddOrUpdate(PodInfo pod, DateTimeOffset now)
    {
        if (!_pods.TryGetValue(pod.Uid, out Waiting? known))
        {
            known = new Waiting(pod, ++_sequence) { Since = now };
            _pods.Add(pod.Uid, known);
            Activate(known);
            return;
        }

        // A status changes all the time, but says which claims were made for the pod.
        bool same = known.Pod.Object.Generation == pod.Object.Generation && known.Pod.Object.Labels.SequenceEqual(pod.Object.Labels)
            && RawJson.Same(known.Pod.Object.Status.Get("resourceClaimStatuses"), pod.Object.Status.Get("resourceClaimStatuses"));
        _active.Remove(known);
        known.Pod = pod;
        switch (known.Place)
        {
            case Place.Active:
                _active.Add(known);
                break;
            case Place.Unschedulable when !same:
                Release(known, now);
                break;
            case Place.InFlight when !same:
                known.MovesAtPop = -1; // it is judged by what it was
                break;
        }
    }

    public void Remove(string uid)
    {
        if (_pods.Remove(uid, out Waiting? known))
        {
            _active.Remove(known);
            _refused.Remove(known);
            _backoff.Remove(known);
        }
    }

    /// <summary>The next pod to place, or null. It is in flight until <see cref="Remove"/> or <see cref="PutBack"/>.</summary>
    public PodInfo? Pop(DateTimeOffset now)
    {
        if (_nothingDueBefore <= now)
        {
            foreach (Waiting waiting in _pods.Values.Where(w => DueOf(w) <= now))
            {
                Activate(waiting);
            }

            _nothingDueBefore = NextDue() ?? DateTimeOffset.MaxValue;
        }

        if (_active.Min is not { } first)
        {
            return null;
        }

        _active.Remove(first);
        first.Place = Place.InFlight;
        first.MovesAtPop = _moves;
        first.Attempts++;
        return first.Pod;
    }

    /// <summary>When <see cref="Pop"/> may have something without any further event; null for never.</summary>
    public DateTimeOffset? NextDue()
    {
        DateTimeOffset? next = null;
        foreach (Waiting waiting in _pods.Values)
        {
            DateTimeOffset? due = DueOf(waiting);
            next = due is { } d && (next is null || d < next) ? d : next;
        }

        return next;
    }

    /// <summary>The pod in flight found no node, or its binding failed.</summary>
    /// <param name="uid">The pod's.</param>
    /// <param name="retry">True when the failure says nothing about the cluster (the API server
    /// did not answer): back off and try again.</param>
    /// <param name="refusers">Who says which changes may help; null when any may.</param>
    public void PutBack(string uid, bool retry, DateTimeOffset now, IReadOnlyCollection<IFilterPlugin>? refusers = null)
    {
        if (!_pods.TryGetValue(uid, out Waiting? waiting))
        {
            return; // deleted meanwhile
        }

        waiting.RefusedAt = now;
        waiting.Refusers = refusers is { Count: > 0 } ? [.. refusers] : null;
        waiting.Place = Place.Unschedulable;
        _backoff.Remove(waiting);
        _refused.Add(waiting);
        Note(waiting);
        if (retry || waiting.MovesAtPop != _moves)
        {
            Release(waiting, now); // what it was judged by has changed since
        }
    }

    /// <summary>Something has changed in the cluster: those whom it may help are tried again.</summary>
    public void Notice(ClusterChange change, DateTimeOffset now)
    {
        _moves++;
        foreach (Waiting waiting in _refused.Where(w => change.IsUnknown || w.Refusers?.Any(r => r.MayHelp(w.Pod, change)) != false)
            .ToArray())
        {
            Release(waiting, now);
        }
    }

    private void Release(Waiting waiting, DateTimeOffset now)
    {
        _refused.Remove(waiting);
        double seconds = backoffInitial.TotalSeconds * Math.Pow(2, Math.Min(waiting.Attempts, 64) - 1);
        waiting.ReadyAt = waiting.RefusedAt + (seconds < backoffMax.TotalSeconds ? TimeSpan.FromSeconds(seconds) : backoffMax);
        if (waiting.ReadyAt <= now)
        {
            Activate(waiting);
        }
        else
        {
            waiting.Place = Place.Backoff;
            _backoff.Add(waiting);
            Note(waiting);
        }
    }

    private static DateTimeOffset? DueOf(Waiting waiting) => waiting.Place switch
    {
        Place.Backoff => waiting.ReadyAt,
        Place.Unschedulable => waiting.RefusedAt + UnschedulableMax,
        _ => null,
    };

    private void Note(Waiting waiting)
    {
        if (DueOf(waiting) is { } due && due < _nothingDueBefore)
        {
            _nothingDueBefore = due;
        }
    }

    private void Activate(Waiting waiting)
    {
        _refused.Remove(waiting);
        _backoff.Remove(waiting);
        waiting.Place = Place.Active;
        _active.Add(waiting);
    }

    private sealed class Waiting(PodInfo pod, long sequence)
    {
        public static readonly IComparer<Waiting> ByPriorityThenAge = Comparer<Waiting>.Create((a, b) =>
        {
            int byPriority = b.Pod.Priority.CompareTo(a.Pod.Priority);
            return byPriority != 0 ? byPriority : a._sequence.CompareTo(b._sequence);
        });

        private readonly long _sequence = sequence;

        public PodInfo Pod { get; set; } = pod;

        public DateTimeOffset Since { get; init; }

        public Place Place { get; set; }

        public int Attempts { get; set; }

        public IFilterPlugin[]? Refusers { get; set; }

        public long MovesAtPop { get; set; }

        public DateTimeOffset RefusedAt { get; set; }

        public DateTimeOffset ReadyAt { get; set; }
    }
}
