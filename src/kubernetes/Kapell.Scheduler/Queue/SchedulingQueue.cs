using Kapell.Machinery;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler.Queue;

/// <summary>
/// The queue of pending pods. Active pods are ordered by priority, then by age. Unschedulable pods wait for a relevant cluster change or a
/// timeout (five minutes by default), and for an exponential back-off. Not thread-safe.
/// </summary>
/// <remarks>Kubernetes: pkg/scheduler/backend/queue/scheduling_queue.go</remarks>
/// <param name="backoffInitial">The back-off after the first failed attempt.</param>
/// <param name="backoffMax">The maximum back-off.</param>
public sealed class SchedulingQueue(TimeSpan backoffInitial, TimeSpan backoffMax)
{
    internal static readonly TimeSpan UsualUnschedulableMax = TimeSpan.FromMinutes(5);
    private readonly Dictionary<string, Waiting> _pods = new(StringComparer.Ordinal);
    private readonly SortedSet<Waiting> _active = new(Waiting.ByPriorityThenAge);
    private readonly HashSet<Waiting> _refused = []; // the pods in Place.Unschedulable
    private readonly HashSet<Waiting> _backoff = []; // the pods in Place.Backoff
    private readonly SortedSet<Waiting> _early = new(Waiting.ByPriorityThenAge); // those of them that an idle scheduler tries at once
    private long _sequence;
    private long _moves;
    private DateTimeOffset _nothingDueBefore = DateTimeOffset.MaxValue; // avoids scanning the whole queue on every Pop

    /// <summary>How long a pod stays unschedulable before it is retried even without a cluster change.</summary>
    internal TimeSpan UnschedulableMax { get; init; } = UsualUnschedulableMax;

    private enum Place
    {
        Active,
        Backoff,
        Unschedulable,
        InFlight,
    }

    /// <summary>The number of pods in the queue, including those in flight.</summary>
    public int Count => _pods.Count;

    internal (int Active, int Backoff, int Unschedulable) Pending => (_active.Count, _backoff.Count, _refused.Count);

    /// <summary>Returns a queued pod's number of scheduling attempts and the time when it was first queued.</summary>
    internal (int Attempts, DateTimeOffset Since) HistoryOf(string uid) => (_pods[uid].Attempts, _pods[uid].Since);

    /// <summary>Adds or updates a pod. An unschedulable pod is retried if it changed in a way that affects scheduling.</summary>
    public void AddOrUpdate(PodInfo pod, DateTimeOffset now)
    {
        if (!_pods.TryGetValue(pod.Uid, out Waiting? known))
        {
            known = new Waiting(pod, ++_sequence) { Since = now };
            _pods.Add(pod.Uid, known);
            Activate(known);
            return;
        }

        // Status updates are ignored, except for resourceClaimStatuses, which names the pod's generated claims.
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
                known.MovesAtPop = -1; // the running attempt uses the old pod, so PutBack must retry it
                break;
        }
    }

    /// <summary>Removes a pod from the queue, whatever its state.</summary>
    public void Remove(string uid)
    {
        if (_pods.Remove(uid, out Waiting? known))
        {
            _active.Remove(known);
            _refused.Remove(known);
            _backoff.Remove(known);
            _early.Remove(known);
        }
    }

    /// <summary>
    /// Returns the next pod to schedule, or null. The pod is in flight until <see cref="Remove"/> or <see cref="PutBack"/>.
    /// </summary>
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

        if (_active.Count == 0 && _early.Min is { } early)
        {
            Activate(early);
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

    /// <summary>True if the pod is queued and not in flight.</summary>
    internal bool IsWaiting(string uid) => _pods.TryGetValue(uid, out Waiting? waiting) && waiting.Place != Place.InFlight;

    /// <summary>Puts a waiting pod in flight regardless of its queue position and back-off, to schedule it with its gang.</summary>
    internal void Take(string uid)
    {
        Waiting waiting = _pods[uid];
        _active.Remove(waiting);
        _refused.Remove(waiting);
        _backoff.Remove(waiting);
        _early.Remove(waiting);
        waiting.Place = Place.InFlight;
        waiting.MovesAtPop = _moves;
        waiting.Attempts++;
    }

    /// <summary>Retries a pod after its back-off if it is unschedulable.</summary>
    internal void Retry(string uid, DateTimeOffset now)
    {
        if (_pods.TryGetValue(uid, out Waiting? waiting) && waiting.Place == Place.Unschedulable)
        {
            Release(waiting, now);
        }
    }

    /// <summary>Returns when the next back-off or unschedulable timeout expires; null if no pod is waiting for one.</summary>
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

    /// <summary>Requeues an in-flight pod that was unschedulable or whose binding failed.</summary>
    /// <param name="uid">The pod's UID.</param>
    /// <param name="retry">True for a transient error, such as an API timeout: the pod is retried after its back-off.</param>
    /// <param name="refusers">The plugins whose queueing hints decide when to retry; null to retry on any change.</param>
    public void PutBack(string uid, bool retry, DateTimeOffset now, IReadOnlyCollection<IFilterPlugin>? refusers = null)
    {
        if (!_pods.TryGetValue(uid, out Waiting? waiting))
        {
            return; // the pod was removed while in flight
        }

        waiting.RefusedAt = now;
        waiting.Refusers = refusers is { Count: > 0 } ? [.. refusers] : null;
        waiting.Place = Place.Unschedulable;
        _backoff.Remove(waiting);
        _early.Remove(waiting);
        _refused.Add(waiting);
        Note(waiting);
        if (retry || waiting.MovesAtPop != _moves)
        {
            Release(waiting, now); // a transient error, or the pod or cluster changed during the attempt
        }
    }

    /// <summary>Requeues the unschedulable pods that the cluster change may help.</summary>
    public void Notice(ClusterChange change, DateTimeOffset now) => Notice(change, long.MaxValue, now);

    /// <summary>Requeues the unschedulable pods that the cluster change may help, up to a priority.</summary>
    internal void Notice(ClusterChange change, long priorityMax, DateTimeOffset now)
    {
        bool MayHelp(Waiting waiting) => change.IsUnknown || waiting.Refusers?.Any(r => r.MayHelp(waiting.Pod, change)) != false;
        _moves++;
        foreach (Waiting waiting in _refused.Where(w => w.Pod.Priority <= priorityMax && MayHelp(w)).ToArray())
        {
            Release(waiting, now);

            // Room that a pod has left need not stay unused for a back-off (upstream: SchedulerPopFromBackoffQ).
            if (change.Gone is not null && waiting.Place == Place.Backoff)
            {
                _early.Add(waiting);
            }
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

    private DateTimeOffset? DueOf(Waiting waiting) => waiting.Place switch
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
        _early.Remove(waiting);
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
