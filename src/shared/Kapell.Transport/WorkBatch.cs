namespace Kapell.Transport;

/// <summary>Work that runs once per batch instead of once per request, such as a replica's turn or a connection's flush.</summary>
internal interface IDeferred
{
    /// <summary>Runs the accumulated work. Called by the thread that ends the batch, with no lock held.</summary>
    void Run();
}

/// <summary>
/// A per-thread batch that defers the work caused by one socket read. At its end the same thread runs the replica turns (all proposals
/// together), then the flushes (one write per connection). No other thread is woken.
/// </summary>
internal static class WorkBatch
{
    [ThreadStatic]
    private static State? _state;

    /// <summary>Opens a batch on this thread. Returns false if one is already open; the caller must then not end it.</summary>
    public static bool TryBegin()
    {
        State state = _state ??= new State();
        if (state.IsOpen)
        {
            return false;
        }

        state.IsOpen = true;
        return true;
    }

    /// <summary>Runs all deferred work, including work that it adds, and closes the batch.</summary>
    public static void End()
    {
        State state = _state!;
        int flushed = 0;
        try
        {
            while (true)
            {
                if (state.Turns.Count > 0)
                {
                    IDeferred turn = state.Turns[^1];
                    state.Turns.RemoveAt(state.Turns.Count - 1);
                    turn.Run();
                }
                else if (flushed < state.Flushes.Count)
                {
                    state.Flushes[flushed++].Run(); // In FIFO order.
                }
                else
                {
                    break;
                }
            }
        }
        finally
        {
            // Close the batch even after an exception; otherwise all later work on this thread would be deferred forever.
            state.Flushes.RemoveRange(0, flushed);
            state.IsOpen = false;
        }
    }

    /// <summary>Defers a turn to the end of this thread's batch; returns false if no batch is open.</summary>
    public static bool TakesTurn(IDeferred work)
    {
        if (_state is not { IsOpen: true } state)
        {
            return false;
        }

        if (!state.Turns.Contains(work))
        {
            state.Turns.Add(work);
        }

        return true;
    }

    /// <summary>Defers a flush until after all turns; returns false if no batch is open. Add an item only once until it has run.</summary>
    public static bool TakesFlush(IDeferred work)
    {
        if (_state is not { IsOpen: true } state)
        {
            return false;
        }

        state.Flushes.Add(work);
        return true;
    }

    private sealed class State
    {
        public bool IsOpen { get; set; }

        public List<IDeferred> Turns { get; } = [];

        public List<IDeferred> Flushes { get; } = [];
    }
}
