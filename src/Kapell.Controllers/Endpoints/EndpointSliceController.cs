using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Running;
using Kapell.Machinery;

namespace Kapell.Controllers.Endpoints;

/// <summary>Maintains the EndpointSlices of every Service with a selector.</summary>
/// <remarks>Kubernetes: pkg/controller/endpointslice</remarks>
internal sealed class EndpointSliceController : IReconciler<ObjectKey>
{
    private const string ServiceIndex = "service";
    private readonly SliceWriter _writer;
    private readonly Informer _slices;
    private readonly Informer _nodes;
    private readonly ServiceWatch _watch;
    private readonly WorkQueue<ObjectKey> _queue;
    private readonly int _endpointsMax;

    private EndpointSliceController(ControllerContext context)
    {
        _writer = new SliceWriter(context.ClientFor("endpointslice-controller"));
        _queue = context.Queue();
        _watch = new ServiceWatch(context.Informers, _queue, context.Options.EndpointSlicesBatchPeriod);
        _endpointsMax = context.Options.EndpointsPerSliceMax;
        _nodes = context.Informers.For(Resources.Nodes);
        _slices = context.Informers.For(Resources.EndpointSlices);
        _slices.AddIndex(ServiceIndex, s => ServiceOf(s) is { } key ? [key.ToString()] : []);
        _slices.AddHandler(new InformerHandler
        {
            OnUpdated = (_, s) => Add(s), OnDeleted = Add,
            OnAdded = s =>
            {
                // After a restart, this finds leftover slices, such as those of a deleted Service.
                Add(s);
            },
        });
    }

    public string Name => "endpointslice-controller";

    public static IController Create(ControllerContext context)
    {
        EndpointSliceController c = new(context);
        return new QueueController<ObjectKey>(c, c._queue, context.Options.ConcurrentServiceEndpointSyncs,
            [c._watch.Services, c._watch.Pods, c._slices, c._nodes], context.LogFor(c.Name));
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        KubeObject? service = _watch.Services.Get(key);
        IReadOnlyList<KubeObject> slices = [.. _slices.Store.ByIndex(ServiceIndex, key.ToString())];
        IReadOnlyList<KubeObject>? pods = service is null || service.IsDeleting ? null : _watch.PodsOf(service);
        if (service is null || pods is null)
        {
            // The Service was deleted or has no selector: delete its slices now instead of waiting for the garbage collector.
            await _writer.ApplyAsync(key.Namespace, new SliceChanges([], [], service is { IsDeleting: true } ? [] : slices), cancellation);
            return ReconcileResult.Done;
        }

        SliceChanges changes = SlicePlan.Changes(service, EndpointPlan.Of(service, pods, ZoneOf), slices, _endpointsMax);
        TriggerTime.Stamp(changes, service, pods, slices);
        await _writer.ApplyAsync(key.Namespace, changes, cancellation);
        return ReconcileResult.Done;
    }

    private string ZoneOf(string node) =>
        _nodes.Get(new ObjectKey("", node))?.Labels.GetValueOrDefault("topology.kubernetes.io/zone") ?? "";

    private void Add(KubeObject slice)
    {
        if (ServiceOf(slice) is { } key)
        {
            _queue.Add(key);
        }
    }

    private static ObjectKey? ServiceOf(KubeObject slice) =>
        slice.Labels.GetValueOrDefault(SlicePlan.ManagedBy) == SlicePlan.Manager
            && slice.Labels.TryGetValue(SlicePlan.ServiceName, out string? name)
            ? new ObjectKey(slice.Namespace, name) : null;
}
