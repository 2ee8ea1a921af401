using Kapell.Machinery;

namespace Kapell.ApiServer.FlowControl;

/// <summary>
/// One priority level: runs a limited number of requests at a time and queues the others per flow. The queues are served round-robin, so
/// that one busy client cannot starve the others. Safe for concurrent use.
/// </summary>
internal sealed class PriorityLevel
{
    private readonly Lock _gate = new();
    private readonly LinkedList<(string Flow, Queue<TaskCompletionSource> Waiting)> _flows = new();
    private int _seats;
    private int _taken;
    private int _waiting;
    private long _waitingMax;
    private long _waitingOfOneMax;
    private bool _isExempt;

    public string Uid { get; private set; } = "";

    public int Seats => Volatile.Read(ref _seats);

    /// <param name="seats">The level's concurrency limit.</param>
    public void Configure(KubeObject level, int seats)
    {
        lock (_gate)
        {
            Uid = level.Uid;
            _seats = seats;
            _isExempt = level.Spec.Text("type") == "Exempt";
            System.Text.Json.JsonElement queuing = level.Spec.Get("limited").Get("limitResponse", "queuing");
            _waitingOfOneMax = queuing.Long("queueLengthLimit") * Math.Max(1, queuing.Long("handSize"));
            _waitingMax = queuing.Long("queueLengthLimit") * queuing.Long("queues");
            Wake();
        }
    }

    /// <summary>Waits for a seat, which the caller gives back with <see cref="Leave"/>.</summary>
    /// <returns>Null with a seat; else upstream's reason for the refusal.</returns>
    public async ValueTask<string?> EnterAsync(
        FlowMatch match, FlowMetrics metrics, TimeSpan timeout, TimeProvider time, CancellationToken cancellation)
    {
        TaskCompletionSource turn;
        lock (_gate)
        {
            if (_isExempt || (_taken < _seats && _waiting == 0))
            {
                _taken++;
                return null;
            }

            Queue<TaskCompletionSource> queue = QueueOf(match.Flow);
            if (_waiting >= _waitingMax || queue.Count >= _waitingOfOneMax)
            {
                return _waitingMax == 0 ? "concurrency-limit" : "queue-full";
            }

            queue.Enqueue(turn = new(TaskCreationOptions.RunContinuationsAsynchronously));
            _waiting++;
        }

        metrics.Queue(match, 1);
        try
        {
            await turn.Task.WaitAsync(timeout, time, cancellation);
            return null;
        }
        catch (Exception e) when (e is TimeoutException or OperationCanceledException)
        {
            // Cancel the queue entry so that it is skipped. If it was just granted a seat, release that seat.
            if (!turn.TrySetCanceled(CancellationToken.None))
            {
                Leave();
            }

            return e is TimeoutException ? "time-out" : "cancelled";
        }
        finally
        {
            metrics.Queue(match, -1);
        }
    }

    public void Leave()
    {
        lock (_gate)
        {
            _taken--;
            Wake();
        }
    }

    private Queue<TaskCompletionSource> QueueOf(string flow)
    {
        foreach ((string name, Queue<TaskCompletionSource> waiting) in _flows)
        {
            if (name == flow)
            {
                return waiting;
            }
        }

        Queue<TaskCompletionSource> made = new();
        _flows.AddLast((flow, made));
        return made;
    }

    private void Wake()
    {
        while (_taken < _seats && _flows.First is { } next)
        {
            _flows.RemoveFirst();
            if (next.Value.Waiting.TryDequeue(out TaskCompletionSource? turn))
            {
                _waiting--;
                _flows.AddLast(next);
                _taken += turn.TrySetResult() ? 1 : 0;
            }
        }
    }
}
