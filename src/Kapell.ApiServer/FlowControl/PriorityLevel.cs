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

    /// <summary>Waits for a seat. After a true result the caller must call <see cref="Leave"/>.</summary>
    /// <returns>False if the queue is full or the wait timed out.</returns>
    public async Task<bool> EnterAsync(string flow, TimeSpan patience, TimeProvider time, CancellationToken cancellation)
    {
        TaskCompletionSource turn = new(TaskCreationOptions.RunContinuationsAsynchronously);
        lock (_gate)
        {
            if (_isExempt || (_taken < _seats && _waiting == 0))
            {
                _taken++;
                return true;
            }

            Queue<TaskCompletionSource> queue = QueueOf(flow);
            if (_waiting >= _waitingMax || queue.Count >= _waitingOfOneMax)
            {
                return false;
            }

            queue.Enqueue(turn);
            _waiting++;
        }

        try
        {
            await turn.Task.WaitAsync(patience, time, cancellation);
            return true;
        }
        catch (Exception e) when (e is TimeoutException or OperationCanceledException)
        {
            // Cancel the queue entry so that it is skipped. If it was just granted a seat, release that seat.
            if (!turn.TrySetCanceled(CancellationToken.None))
            {
                Leave();
            }

            cancellation.ThrowIfCancellationRequested();
            return false;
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
