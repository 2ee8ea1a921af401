using Kapell.Base;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Client.Informers;

/// <summary>
/// Creates shared informers, one for each resource and selection. Get the informers, add handlers and indexes, then call
/// <see cref="RunAsync"/>. Informers requested later start at once.
/// </summary>
public sealed class InformerFactory(KubeClient client, TimeProvider time, Prng random, ILoggerFactory logs)
{
    private readonly Lock _gate = new(); // guards the fields below
    private readonly Dictionary<(GroupVersionResource, InformerOptions), Entry> _informers = [];
    private readonly ILogger _log = (logs ?? throw new ArgumentNullException(nameof(logs))).CreateLogger("Kapell.Client.Informers");
    private CancellationTokenSource? _running;
    private TaskCompletionSource _changed = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Creates a factory that seeds its back-off jitter itself.</summary>
    public InformerFactory(KubeClient client, TimeProvider time, ILoggerFactory logs)
        : this(client, time, Waits.Jitter(), logs)
    {
    }

    /// <summary>Returns the shared informer for all objects of a resource, and creates it at the first call.</summary>
    public Informer For(GroupVersionResource resource) => For(resource, InformerOptions.Everything);

    /// <summary>Returns the shared informer for a selection of a resource, and creates it at the first call.</summary>
    public Informer For(GroupVersionResource resource, InformerOptions options)
    {
        lock (_gate)
        {
            if (!_informers.TryGetValue((resource, options), out Entry? entry))
            {
                entry = new Entry(new Informer(client, resource, options, time, random.Split(), _log));
                _informers.Add((resource, options), entry);
                if (_running is not null)
                {
                    Start(entry, _running.Token);
                    _changed.TrySetResult();
                }
            }

            return entry.Informer;
        }
    }

    /// <summary>Stops and forgets an informer, for example after its CustomResourceDefinition was deleted.</summary>
    public void Forget(GroupVersionResource resource, InformerOptions options)
    {
        lock (_gate)
        {
            if (_informers.Remove((resource, options), out Entry? entry))
            {
                entry.Stop?.Cancel();
            }
        }
    }

    /// <summary>Runs all informers until cancelled.</summary>
    public async Task RunAsync(CancellationToken cancellation)
    {
        using CancellationTokenSource stop = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        lock (_gate)
        {
            Check.That(_running is null);
            _running = stop;
            foreach (Entry entry in _informers.Values)
            {
                Start(entry, stop.Token);
            }
        }

        try
        {
            await WatchTasksAsync(cancellation).OffContext();
        }
        finally
        {
            await stop.CancelAsync().OffContext();
            await Task.WhenAll(Tasks()).OffContext();
            lock (_gate)
            {
                _running = null;
            }
        }
    }

    /// <summary>Waits until all informers that exist now have their first list.</summary>
    public async Task WaitForSyncAsync(CancellationToken cancellation)
    {
        Informer[] all;
        lock (_gate)
        {
            all = [.. _informers.Values.Select(e => e.Informer)];
        }

        foreach (Informer informer in all)
        {
            await informer.WaitForSyncAsync(cancellation).OffContext();
        }
    }

    // A failed informer fails the whole factory, so that its owner does not work from a stale cache.
    private async Task WatchTasksAsync(CancellationToken cancellation)
    {
        while (!cancellation.IsCancellationRequested)
        {
            Task changed;
            Task[] tasks;
            lock (_gate)
            {
                _changed = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
                changed = _changed.Task;
                tasks = [.. _informers.Values.Select(e => e.Task).OfType<Task>().Where(t => !t.IsCompletedSuccessfully)];
            }

            try
            {
                await Task.WhenAny([changed, .. tasks]).WaitAsync(cancellation).OffContext();
            }
            catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
            {
                return;
            }

            foreach (Task failed in tasks.Where(t => t.IsFaulted))
            {
                await failed.OffContext();
            }
        }
    }

    private Task[] Tasks()
    {
        lock (_gate)
        {
            return [.. _informers.Values.Select(e => e.Task).OfType<Task>()];
        }
    }

    private static void Start(Entry entry, CancellationToken running)
    {
        entry.Stop = CancellationTokenSource.CreateLinkedTokenSource(running);
        CancellationToken token = entry.Stop.Token;
        entry.Task = RunLaterAsync(entry.Informer, token);
    }

    // Yielding starts the informer outside the caller's lock.
    private static async Task RunLaterAsync(Informer informer, CancellationToken cancellation)
    {
        await Contexts.Yield();
        await informer.RunAsync(cancellation).OffContext();
    }

    private sealed class Entry(Informer informer)
    {
        public Informer Informer { get; } = informer;

        public CancellationTokenSource? Stop { get; set; }

        public Task? Task { get; set; }
    }
}
