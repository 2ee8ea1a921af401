namespace Kapell.Bench.Measuring;

/// <summary>Tracks how many watchers have yet to receive the event of each client's latest write.</summary>
internal sealed class AwaitedEvents(int clients, int watchers)
{
    private readonly Operation[] _operations = [.. Enumerable.Range(0, clients).Select(static _ => new Operation())];
    private Exception? _failure;

    /// <summary>
    /// Called before the client writes. The task completes when all watchers have the event. A client has one operation at a time.
    /// </summary>
    public Task Begin(int client)
    {
        TaskCompletionSource all = new();
        Operation operation = _operations[client];
        Volatile.Write(ref operation.All, all);
        Volatile.Write(ref operation.Missing, watchers);
        if (Volatile.Read(ref _failure) is { } failure)
        {
            all.TrySetException(failure);
        }

        return all.Task;
    }

    /// <summary>Records that one watcher has received the event of this client's write.</summary>
    public void Delivered(int client)
    {
        Operation operation = _operations[client];
        if (Interlocked.Decrement(ref operation.Missing) == 0)
        {
            Volatile.Read(ref operation.All).TrySetResult();
        }
    }

    /// <summary>Fails all pending and future operations after a watch broke, so that no client waits forever.</summary>
    public void Failed(Exception failure)
    {
        Volatile.Write(ref _failure, failure);
        Array.ForEach(_operations, o => Volatile.Read(ref o.All).TrySetException(failure));
    }

    private sealed class Operation
    {
        public TaskCompletionSource All = new();
        public int Missing;
    }
}
