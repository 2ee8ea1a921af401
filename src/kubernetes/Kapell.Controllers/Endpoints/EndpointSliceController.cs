using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Nodes;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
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
        _queue = context.WorkloadQueue();
        _watch = new ServiceWatch(context.Informers, _queue, context.Options.EndpointSlicesBatchPeriod);
        _endpointsMax = context.Options.EndpointsPerSliceMax;
        _nodes = context.Informers.For(Resources.Nodes);
        _watch.Pods.AddIndex(TaintEvictionController.NodeIndex, static p => [p.NodeName()]);
        _nodes.AddHandler(new InformerHandler { OnAdded = AddServicesOn });
        _slices = context.Informers.For(Resources.EndpointSlices);
        _slices.AddIndex(ServiceIndex, s => ServiceOf(s) is { } key ? [key.ToString()] : []);
        _slices.AddHandler(InformerHandler.ForAll(Add));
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
        // The slices of a deleted Service are left to the garbage collector, which knows whether they were orphaned.
        if (_watch.Services.Get(key) is not { } service)
        {
            return ReconcileResult.Done;
        }

        IReadOnlyList<KubeObject> slices = [.. _slices.Store.ByIndex(ServiceIndex, key.ToString())];
        if (_watch.PodsOf(service) is not { } selected)
        {
            KubeObject[] own = [.. slices.Where(s => Owners.IsControlledBy(s, service))];
            await _writer.ApplyAsync(key.Namespace, new SliceChanges([], [], own), cancellation);
            return ReconcileResult.Done;
        }

        // The pods of a deleted node look ready until they are collected.
        bool publishesAll = service.Spec.Bool("publishNotReadyAddresses");
        KubeObject[] pods = [.. selected.Where(p => publishesAll || _nodes.Get(new ObjectKey("", p.NodeName())) is not null)];
        SliceChanges changes = SlicePlan.Changes(service, EndpointPlan.Of(service, pods, ZoneOf), slices, _endpointsMax);
        TriggerTime.Stamp(changes, service, pods, slices);
        await _writer.ApplyAsync(key.Namespace, service.IsDeleting ? changes with { Create = [], Delete = [] } : changes, cancellation);
        return ReconcileResult.Done;
    }

    private void AddServicesOn(KubeObject node)
    {
        foreach (KubeObject pod in _watch.Pods.Store.ByIndex(TaintEvictionController.NodeIndex, node.Name))
        {
            _watch.AddServices(_queue, pod, pod);
        }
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
