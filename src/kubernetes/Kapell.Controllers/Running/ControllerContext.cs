using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Controllers.Running;

/// <summary>The dependencies of every controller: clients, shared informers, time and options.</summary>
internal sealed class ControllerContext(
    ControllerOptions options, ControllerClients clients, InformerFactory informers, TimeProvider time, Prng random, ILoggerFactory logs)
{
    private readonly List<EventRecorder> _recorders = [];

    public ControllerOptions Options { get; } = options;

    public InformerFactory Informers { get; } = informers;

    public TimeProvider Time { get; } = time;

    public ILoggerFactory Logs { get; } = logs;

    public IReadOnlyList<EventRecorder> Recorders => _recorders;

    /// <summary>Returns the client with the controller's own identity.</summary>
    public KubeClient ClientFor(string name) => clients.For(name);

    /// <summary>Returns a client with the process's own credentials, for shared informers.</summary>
    public KubeClient RootClientFor(string name) => clients.Root(name);

    public Prng RandomFor() => random.Split();

    public WorkQueue<ObjectKey> Queue() => new(Time);

    /// <summary>For a controller of pods or endpoints. No event tells it that a webhook is back, or that a quota has room.</summary>
    public WorkQueue<ObjectKey> WorkloadQueue() => new(Time) { RetryMax = TimeSpan.FromSeconds(30) };

    public WorkQueue<string> UidQueue() => new(Time);

    public EventRecorder RecorderFor(string component, KubeClient client)
    {
        EventRecorder recorder = new(client, component, "", Time, Logs.CreateLogger("Kapell.Controllers.Events"));
        _recorders.Add(recorder);
        return recorder;
    }

    public ILogger LogFor(string name) => Logs.CreateLogger("Kapell.Controllers." + name);
}

/// <summary>A controller. It registers its informers and handlers when it is created, and starts working in RunAsync.</summary>
internal interface IController
{
    Task RunAsync(CancellationToken cancellation);
}

/// <summary>The standard controller: waits for its informer caches to sync, then runs a reconciler on a work queue.</summary>
internal sealed class QueueController<TKey>(
    IReconciler<TKey> reconciler, WorkQueue<TKey> queue, int workers, IReadOnlyList<Informer> caches, ILogger log) : IController
    where TKey : notnull
{
    private static readonly TimeSpan SyncMax = TimeSpan.FromMinutes(2);

    public async Task RunAsync(CancellationToken cancellation)
    {
        foreach (Informer cache in caches)
        {
            try
            {
                await cache.WaitForSyncAsync(cancellation).WaitAsync(SyncMax, queue.Time, cancellation);
            }
            catch (TimeoutException)
            {
                // ControllerManagerCommand logs this exception and restarts the controller.
                throw new TimeoutException(
                    $"{reconciler.Name} cannot work: after {SyncMax.TotalMinutes:0} minutes its cache has not synced for {cache.Resource}");
            }
        }

        await new ReconcilerHost<TKey>(reconciler, queue, log).RunAsync(workers, cancellation);
    }
}
