using System.Collections.Concurrent;
using System.Diagnostics;
using Kapell.Bench.Measuring;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Bench.Scheduling;

/// <summary>Watches the pods of a namespace and measures the time from each pod's creation to its binding.</summary>
internal sealed class PodBindings : IAsyncDisposable
{
    private readonly KubeClient _client;
    private readonly string _namespace;
    private readonly ConcurrentDictionary<string, long> _seen = new(StringComparer.Ordinal);
    private readonly CancellationTokenSource _stop = new();
    private readonly Task _watching;
    private readonly TaskCompletionSource _done = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly int _expected;
    private int _bound;

    private PodBindings(KubeClient client, string ns, string from, int expected)
    {
        (_client, _namespace, _expected) = (client, ns, expected);
        _watching = Task.Run(() => WatchAsync(from));
    }

    /// <summary>The latencies from a pod's ADDED event to its first event with a node name, both seen by the same watch.</summary>
    public LatencyRecorder Times { get; } = new();

    public int Missing => _expected - Volatile.Read(ref _bound);

    /// <summary>Completes when the expected number of pods are bound.</summary>
    public Task All => _done.Task;

    public static async Task<PodBindings> BeginAsync(KubeClient client, string ns, int expected, CancellationToken cancellation)
    {
        KubeList now = await client.ListPageAsync(Resources.Pods, ns, new ListOptions { Limit = 1 }, cancellation);
        return new PodBindings(client, ns, now.ResourceVersion, expected);
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await _watching;
        _stop.Dispose();
    }

    private async Task WatchAsync(string from)
    {
        try
        {
            await foreach (WatchEvent e in _client.WatchAsync(Resources.Pods, _namespace, new ListOptions { ResourceVersion = from },
                _stop.Token))
            {
                See(e);
            }

            throw new HttpRequestException("the server ended the watch");
        }
        catch (OperationCanceledException) when (_stop.IsCancellationRequested)
        {
            // The watch was cancelled because the run is over.
        }
        catch (Exception e) when (e is HttpRequestException or IOException or StatusException)
        {
            _done.TrySetException(new IOException("the watch of the pods broke: " + e.Message));
        }
    }

    private void See(WatchEvent e)
    {
        if (e.Type == WatchEventType.Added)
        {
            _seen[e.Object.Name] = Stopwatch.GetTimestamp();
        }
        else if (e.Object.Spec.Text("nodeName").Length > 0 && _seen.TryRemove(e.Object.Name, out long came))
        {
            Times.Record(came);
            if (Interlocked.Increment(ref _bound) == _expected)
            {
                _done.TrySetResult();
            }
        }
    }
}
