namespace Kapell.Kubelet.Volumes;

/// <summary>Runs the operations of all pods on one volume in turn. Other volumes do not wait.</summary>
internal sealed class VolumeTurns
{
    private readonly Lock _lock = new(); // guards _running
    private readonly Dictionary<string, Task> _running = new(StringComparer.Ordinal);

    public async Task RunAsync(string volume, Func<Task> operation, CancellationToken cancellation)
    {
        TaskCompletionSource done = new(TaskCreationOptions.RunContinuationsAsynchronously);
        while (Claim(volume, done.Task) is { } other)
        {
            await other.WaitAsync(cancellation);
        }

        try
        {
            await operation();
        }
        finally
        {
            lock (_lock)
            {
                _running.Remove(volume);
            }

            done.SetResult();
        }
    }

    /// <returns>The operation that has the volume; null if <paramref name="own"/> has got it.</returns>
    private Task? Claim(string volume, Task own)
    {
        lock (_lock)
        {
            return _running.TryAdd(volume, own) ? null : _running[volume];
        }
    }
}
