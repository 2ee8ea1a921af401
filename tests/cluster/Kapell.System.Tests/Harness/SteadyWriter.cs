using System.Collections.Concurrent;
using System.Diagnostics;
using Kapell.TestKit;

namespace Kapell.SystemTests.Harness;

/// <summary>Writes ever new names, without a retry, and records when each was acknowledged. It outlives the lab's machines.</summary>
internal sealed class SteadyWriter : IAsyncDisposable
{
    private readonly ConcurrentQueue<(string Name, long Timestamp)> _acknowledged = [];
    private readonly CancellationTokenSource _stopping = new();
    private readonly string _prefix;
    private readonly Task _writing;
    private volatile string? _lastError;

    /// <param name="write">Stores a name, within a deadline of its own. Any exception means that the write is not acknowledged.</param>
    public SteadyWriter(string prefix, TimeSpan pause, Func<string, Task> write)
    {
        _prefix = prefix;
        _writing = Task.Run(() => WriteAsync(pause, write));
    }

    public string[] Acknowledged => [.. _acknowledged.Select(static write => write.Name)];

    public string? LastError => _lastError;

    /// <summary>Waits for two further acknowledgements, so that one is for a write that began after this call.</summary>
    public Task GoesOnAsync()
    {
        int wanted = _acknowledged.Count + 2;
        return Wait.UntilAsync(
            () => _acknowledged.Count >= wanted, () => _lastError, RunLimit.Shorten(3 * Wait.Deadline), $"a further {_prefix}");
    }

    /// <summary>The longest time without an acknowledgement, from a timestamp of <see cref="Stopwatch"/> until now.</summary>
    public TimeSpan LongestGap(long from)
    {
        long[] times = [from, .. _acknowledged.Select(static write => write.Timestamp).Where(t => t > from), Stopwatch.GetTimestamp()];
        return times.Zip(times.Skip(1), Stopwatch.GetElapsedTime).Max();
    }

    public async Task StopAsync()
    {
        await _stopping.CancelAsync();
        await _writing;
    }

    public async ValueTask DisposeAsync()
    {
        await StopAsync();
        _stopping.Dispose();
    }

    private async Task WriteAsync(TimeSpan pause, Func<string, Task> write)
    {
        for (int number = 1; !_stopping.IsCancellationRequested; number++)
        {
            string name = $"{_prefix}-{number}";
            try
            {
                await write(name);
                _acknowledged.Enqueue((name, Stopwatch.GetTimestamp()));
            }
            catch (Exception e)
            {
                _lastError = $"{name}: {e.GetBaseException().Message}";
            }

            await Task.Delay(pause, _stopping.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }
}
