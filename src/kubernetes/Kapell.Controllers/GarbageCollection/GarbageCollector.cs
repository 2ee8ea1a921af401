using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Controllers.GarbageCollection;

/// <summary>
/// Watches the metadata of all deletable resources and maintains the ownership graph. <see cref="DeleteWorker"/> and
/// <see cref="OrphanWorker"/> process the work that the graph produces.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/garbagecollector</remarks>
internal sealed class GarbageCollector : IController
{
    private const int QuietPeriods = 10;
    private static readonly TimeSpan DiscoveryPeriod = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan FirstListsMax = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan DiscoveryPause = TimeSpan.FromMilliseconds(100);
    private static readonly InformerOptions MetadataOnly = new() { MetadataOnly = true };
    private readonly KubeClient _client;
    private readonly InformerFactory _informers;
    private readonly TimeProvider _time;
    private readonly ILogger _log;
    private readonly int _workers;
    private readonly Lock _gate = new(); // guards the graph
    private readonly OwnerGraph _graph = new();
    private readonly HashSet<string> _unserved = new(StringComparer.Ordinal); // guarded by _gate
    private readonly ResourceMap _resources = new();
    private readonly HashSet<GroupVersionResource> _monitored = [];
    private readonly WorkQueue<string> _delete;
    private readonly WorkQueue<string> _orphan;
    private readonly EventRecorder _events;
    private volatile TaskCompletionSource _definitionChanged = NewSignal();
    private bool _seesAllChanges; // true if each new kind comes with an event

    private GarbageCollector(ControllerContext context)
    {
        _client = context.ClientFor("generic-garbage-collector");
        _time = context.Time;
        _log = context.LogFor("garbage-collector");
        _workers = context.Options.ConcurrentGcSyncs;
        _informers = new InformerFactory(context.RootClientFor("metadata-informers"), _time, context.RandomFor(), context.Logs);
        _delete = context.UidQueue();
        _orphan = context.UidQueue();
        _events = context.RecorderFor("garbage-collector-controller", _client);
    }

    public static IController Create(ControllerContext context) => new GarbageCollector(context);

    public async Task RunAsync(CancellationToken cancellation)
    {
        await DiscoverUntilAnsweredAsync(cancellation);
        using CancellationTokenSource stop = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        List<Task> tasks = [_informers.RunAsync(stop.Token), RediscoverAsync(stop.Token)];
        try
        {
            // Wait for all informers: an owner that is not listed yet would look absent. The worker's live check would catch that, but at
            // the cost of one GET per object.
            await WaitForListsAsync(cancellation);
            DeleteWorker deleteWorker = new(_client, this, _resources);
            OrphanWorker orphanWorker = new(_client, this, _resources);
            tasks.Add(new ReconcilerHost<string>(deleteWorker, _delete, _log).RunAsync(_workers, stop.Token));
            tasks.Add(new ReconcilerHost<string>(orphanWorker, _orphan, _log).RunAsync(Math.Min(_workers, 5), stop.Token));
            await await Task.WhenAny(tasks);
        }
        finally
        {
            await stop.CancelAsync();
            await Task.WhenAll(tasks)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
        }
    }

    public NodeState? Node(string uid)
    {
        lock (_gate)
        {
            return _graph.Get(uid);
        }
    }

    public IReadOnlyList<string> Blocking(string uid)
    {
        lock (_gate)
        {
            return _graph.Blocking(uid);
        }
    }

    /// <summary>Records that an object no longer exists, and enqueues its dependents.</summary>
    public void NoteGone(string uid, bool wasDeleted = false)
    {
        lock (_gate)
        {
            Enqueue(_graph.Gone(uid, wasDeleted));
        }
    }

    /// <summary>Defers an object whose kind is not served until the next discovery.</summary>
    public void LookAfterDiscovery(string uid)
    {
        lock (_gate)
        {
            _unserved.Add(uid);
        }
    }

    public void EnqueueDelete(IEnumerable<string> uids)
    {
        foreach (string uid in uids)
        {
            _delete.Add(uid);
        }
    }

    private void Seen(KubeObject o, string apiVersion, string kind)
    {
        lock (_gate)
        {
            Enqueue(_graph.Seen(o, _resources.OwnerKey, (apiVersion, kind)));
        }
    }

    private void Enqueue(GraphWork work)
    {
        EnqueueDelete(work.Delete);
        foreach (string uid in work.Orphan)
        {
            _orphan.Add(uid);
        }

        foreach ((ObjectIdentity child, ObjectIdentity owner) in work.Misplaced)
        {
            _events.Warning(child.ToObject(), "OwnerRefInvalidNamespace",
                $"ownerRef [{owner.ApiVersion}/{owner.Kind}, namespace: {child.Key.Namespace}, name: {owner.Key.Name}, uid: {owner.Uid}] "
                    + $"does not exist in namespace \"{child.Key.Namespace}\"");
        }
    }

    /// <summary>The wait is limited: a kind that cannot be listed, such as one with a broken webhook, must not stop the others.</summary>
    private async Task WaitForListsAsync(CancellationToken cancellation)
    {
        try
        {
            await _informers.WaitForSyncAsync(cancellation).WaitAsync(FirstListsMax, _time, cancellation);
        }
        catch (TimeoutException)
        {
            Log.Trouble(_log, "garbage-collector", "some resources cannot be listed yet; collecting the others");
        }
    }

    private static TaskCompletionSource NewSignal() => new(TaskCreationOptions.RunContinuationsAsynchronously);

    private async Task DiscoverUntilAnsweredAsync(CancellationToken cancellation)
    {
        while (!await TryDiscoverAsync(cancellation) || _monitored.Count == 0)
        {
            await _time.DelayAsync(TimeSpan.FromSeconds(1), cancellation);
        }
    }

    private async Task RediscoverAsync(CancellationToken cancellation)
    {
        for (int quiet = 0; ; quiet++)
        {
            await _definitionChanged.Task.WaitAsync(DiscoveryPeriod, _time, cancellation)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            cancellation.ThrowIfCancellationRequested();
            lock (_gate)
            {
                quiet = _definitionChanged.Task.IsCompleted || _unserved.Count > 0 || !_seesAllChanges ? 0 : quiet;
            }

            // One more discovery follows each change, for an API server that lags. Later ones are for upgraded servers only.
            if (quiet <= 1 || quiet % QuietPeriods == 0)
            {
                _definitionChanged = NewSignal();
                await _time.DelayAsync(DiscoveryPause, cancellation); // debounce: CRDs often change in bursts
                await TryDiscoverAsync(cancellation);
            }
        }
    }

    private async Task<bool> TryDiscoverAsync(CancellationToken cancellation)
    {
        _seesAllChanges = false;
        try
        {
            Discovered discovered = await Discovery.PreferredAsync(_client, cancellation);
            IReadOnlyList<ApiResource> wanted = _resources.Take(discovered);
            foreach (ApiResource r in wanted)
            {
                Monitor(r);
            }

            // A group whose discovery failed may still exist, so monitors are stopped only after a complete discovery.
            if (discovered.Failures.Count == 0)
            {
                Unmonitor([.. wanted.Select(r => r.Resource)]);

                // An aggregated API can gain a kind without any change of an object.
                _seesAllChanges = wanted.Any(r => r.Resource is { Group: "apiregistration.k8s.io", Resource: "apiservices" }
                    && _informers.For(r.Resource, MetadataOnly).List().All(IsLocalApi));
            }

            lock (_gate)
            {
                EnqueueDelete(_unserved);
                _unserved.Clear();
            }

            return true;
        }
        catch (Exception e) when (!cancellation.IsCancellationRequested)
        {
            Log.Trouble(_log, "garbage-collector", "discovery failed, trying again: " + ExceptionText.Of(e));
            return false;
        }
    }

    /// <summary>True for an APIService that the API server keeps for its own groups and those of CRDs.</summary>
    private static bool IsLocalApi(KubeObject service) => service.Labels.ContainsKey("kube-aggregator.kubernetes.io/automanaged");

    private void Monitor(ApiResource r)
    {
        if (_monitored.Add(r.Resource))
        {
            string apiVersion = r.Resource.ApiVersion;
            if (r.Resource.Resource is "customresourcedefinitions" or "apiservices")
            {
                // Rediscover at once. Otherwise owners of a new kind would be unknown for minutes.
                _informers.For(r.Resource, MetadataOnly).AddHandler(InformerHandler.ForAll(changed =>
                {
                    if (!IsLocalApi(changed))
                    {
                        _definitionChanged.TrySetResult();
                    }
                }));
            }

            _informers.For(r.Resource, MetadataOnly).AddHandler(new InformerHandler
            {
                OnAdded = o => Seen(o, apiVersion, r.Kind), OnUpdated = (_, o) => Seen(o, apiVersion, r.Kind),
                OnDeleted = o => NoteGone(o.Uid, wasDeleted: true),
            });
        }
    }

    private void Unmonitor(HashSet<GroupVersionResource> wanted)
    {
        foreach (GroupVersionResource gone in _monitored.Where(m => !wanted.Contains(m)).ToArray())
        {
            _monitored.Remove(gone);
            Informer informer = _informers.For(gone, MetadataOnly);
            _informers.Forget(gone, MetadataOnly);
            if (wanted.Any(w => w.GroupResource == gone.GroupResource))
            {
                continue; // The objects live on in another version.
            }

            foreach (KubeObject o in informer.List())
            {
                NoteGone(o.Uid);
            }
        }
    }
}
