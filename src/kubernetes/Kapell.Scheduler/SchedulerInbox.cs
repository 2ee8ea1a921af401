using System.Threading.Channels;
using Kapell.Client;
using Microsoft.Extensions.Logging;

namespace Kapell.Scheduler;

/// <summary>
/// Passes changes from informers and background tasks to the scheduler's loop, which alone may touch the cache and the queue. Only
/// <see cref="Post"/> is thread-safe.
/// </summary>
internal sealed class SchedulerInbox(ILogger log)
{
    /// <summary>The inbox capacity. At startup every pod and node is posted, and Kubernetes supports up to 150,000 pods.</summary>
    private const int ChangesMax = 1_000_000;
    private readonly Channel<Action> _changes = Channel.CreateBounded<Action>(
        new BoundedChannelOptions(ChangesMax) { SingleReader = true, FullMode = BoundedChannelFullMode.Wait });
    private readonly HashSet<Task> _underWay = [];

    /// <summary>The background tasks that the loop must await when it stops.</summary>
    public IEnumerable<Task> UnderWay => _underWay;

    /// <summary>
    /// Queues a change for the loop. Informer handlers call it, so it never blocks; the inbox is sized for a whole cluster.
    /// </summary>
    public void Post(Action change)
    {
        if (!_changes.Writer.TryWrite(change))
        {
            throw new InvalidOperationException("the scheduler's inbox is full: the loop does not keep up with the watch");
        }
    }

    public void Start(Task work) => _underWay.Add(work);

    /// <summary>Applies all queued changes. An exception is logged and counted, so that one bad object cannot stop the loop.</summary>
    public void Drain()
    {
        while (_changes.Reader.TryRead(out Action? change))
        {
            try
            {
                change();
            }
            catch (Exception e)
            {
                Broke(e, "a change");
            }
        }

        _underWay.RemoveWhere(static t => t.IsCompleted);
    }

    public ValueTask<bool> WaitAsync(CancellationToken cancellation) => _changes.Reader.WaitToReadAsync(cancellation);

    /// <summary>Logs and counts an unexpected exception.</summary>
    public void Broke(Exception e, string what)
    {
        Failures.Count("scheduler");
        Log.Broke(log, e, what);
    }
}
