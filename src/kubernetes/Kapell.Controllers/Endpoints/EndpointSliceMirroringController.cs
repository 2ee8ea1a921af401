using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Running;
using Kapell.Machinery;

namespace Kapell.Controllers.Endpoints;

/// <summary>Mirrors the Endpoints of Services without a selector into EndpointSlices, which the service proxy reads.</summary>
/// <remarks>Kubernetes: pkg/controller/endpointslicemirroring</remarks>
internal sealed class EndpointSliceMirroringController : IReconciler<ObjectKey>
{
    private const string EndpointsIndex = "endpoints";
    private readonly Informer _services;
    private readonly Informer _endpoints;
    private readonly Informer _slices;
    private readonly SliceWriter _writer;
    private readonly WorkQueue<ObjectKey> _queue;
    private readonly int _endpointsMax;

    private EndpointSliceMirroringController(ControllerContext context)
    {
        _writer = new SliceWriter(context.ClientFor(Name));
        _queue = context.WorkloadQueue();
        _services = context.Informers.For(Resources.Services);
        _endpoints = context.Informers.For(Resources.Endpoints);
        _slices = context.Informers.For(Resources.EndpointSlices);
        _slices.AddIndex(EndpointsIndex, s => EndpointsOf(s) is { } key ? [key.ToString()] : []);
        _endpointsMax = context.Options.MirroredEndpointsMax;
        _services.AddHandler(InformerHandler.ForAll(s => _queue.Add(s.Key)));
        _endpoints.AddHandler(InformerHandler.ForAll(e => _queue.AddAfter(e.Key, context.Options.MirroringBatchPeriod)));
        _slices.AddHandler(new InformerHandler { OnAdded = Add, OnUpdated = (_, s) => Add(s), OnDeleted = Add });
    }

    public string Name => "endpointslicemirroring-controller";

    public static IController Create(ControllerContext context)
    {
        EndpointSliceMirroringController c = new(context);
        return new QueueController<ObjectKey>(c, c._queue, context.Options.ConcurrentMirroringSyncs,
            [c._services, c._endpoints, c._slices], context.LogFor(c.Name));
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        KubeObject? endpoints = _endpoints.Get(key);
        IReadOnlyList<KubeObject> slices = [.. _slices.Store.ByIndex(EndpointsIndex, key.ToString())];
        await _writer.ApplyAsync(
            key.Namespace, MirrorPlan.IsMirrored(_services.Get(key), endpoints) ? MirrorPlan.Changes(endpoints!, slices, _endpointsMax)
                : new SliceChanges([], [], slices), cancellation);
        return ReconcileResult.Done;
    }

    private void Add(KubeObject slice)
    {
        if (EndpointsOf(slice) is { } key)
        {
            _queue.Add(key);
        }
    }

    private static ObjectKey? EndpointsOf(KubeObject slice) =>
        slice.Labels.GetValueOrDefault(SlicePlan.ManagedBy) == MirrorPlan.Manager
            && slice.Labels.TryGetValue(SlicePlan.ServiceName, out string? name)
            ? new ObjectKey(slice.Namespace, name) : null;
}
