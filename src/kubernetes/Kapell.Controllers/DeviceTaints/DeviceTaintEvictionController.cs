using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Core.Devices;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Controllers.DeviceTaints;

/// <summary>A work queue item: a DeviceTaintRule whose status may be outdated, or a claim whose pods may be due for eviction.</summary>
internal readonly record struct TaintWork(bool IsRule, ObjectKey Key)
{
    public override string ToString() => (IsRule ? "rule " : "claim ") + Key;
}

/// <summary>
/// Evicts pods whose allocated devices have a NoExecute taint that the claim does not tolerate, and reports the progress in the status of
/// DeviceTaintRules.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/devicetainteviction</remarks>
internal sealed class DeviceTaintEvictionController : IReconciler<TaintWork>
{
    public const string ControllerName = "device-taint-eviction-controller";
    private const string InProgress = "EvictionInProgress";
    private static readonly TimeSpan StatusDelay = TimeSpan.FromSeconds(1); // collects many evictions into one status update
    private static readonly GroupVersionResource ResourceClaims = new("resource.k8s.io", "v1", "resourceclaims");
    private static readonly GroupVersionResource ResourceSlices = new("resource.k8s.io", "v1", "resourceslices");
    private readonly KubeClient _client;
    private readonly EventRecorder _events;
    private readonly TimeProvider _time;
    private readonly WorkQueue<TaintWork> _queue;
    private readonly Informer _pods;
    private readonly Informer _claims;
    private readonly Informer _slices;
    private readonly Informer _rules;
    private readonly TaintedDevices _devices;

    private DeviceTaintEvictionController(ControllerContext context, KubeClient client, EventRecorder events)
    {
        (_client, _events, _time) = (client, events, context.Time);
        _queue = new WorkQueue<TaintWork>(context.Time);
        _pods = context.Informers.For(Resources.Pods);
        _claims = context.Informers.For(ResourceClaims);
        _slices = context.Informers.For(ResourceSlices);
        _rules = context.Informers.For(Resources.DeviceTaintRules);
        _devices = new TaintedDevices(_claims, _slices, _rules);
        _claims.AddHandler(InformerHandler.ForAll(c => _queue.Add(new TaintWork(false, c.Key))));
        _slices.AddHandler(InformerHandler.ForAll(s => AddClaims(_devices.ClaimsIn(s))));
        _pods.AddHandler(InformerHandler.ForAll(PodSeen));
        _rules.AddHandler(InformerHandler.ForAll(rule =>
        {
            AddClaims(_claims.List().Where(c => TaintedDevices.Evicts(rule) && TaintedDevices.Affects(rule, c)));
            _queue.AddAfter(new TaintWork(true, rule.Key), StatusDelay);
        }));
    }

    public string Name => ControllerName;

    public static IController Create(ControllerContext context)
    {
        KubeClient client = context.ClientFor(ControllerName);
        EventRecorder events = context.RecorderFor(ControllerName, client);
        return new OptionalController(client, [Resources.DeviceTaintRules], context.Time, context.LogFor(ControllerName), _ =>
        {
            DeviceTaintEvictionController c = new(context, client, events);
            return new QueueController<TaintWork>(c, c._queue, context.Options.ConcurrentDeviceTaintSyncs,
                [c._pods, c._claims, c._slices, c._rules], context.LogFor(c.Name));
        });
    }

    public async Task<ReconcileResult> ReconcileAsync(TaintWork key, CancellationToken cancellation)
    {
        if (key.IsRule)
        {
            await ReportAsync(key.Key, cancellation);
            return ReconcileResult.Done;
        }

        foreach (KubeObject rule in _rules.List().Where(TaintedDevices.Evicts))
        {
            _queue.AddAfter(new TaintWork(true, rule.Key), StatusDelay);
        }

        if (_claims.Get(key.Key) is not { } claim || _devices.EvictionTime(claim) is not { } when)
        {
            return ReconcileResult.Done;
        }

        DateTimeOffset now = _time.GetUtcNow();
        if (when > now)
        {
            return ReconcileResult.After(when - now);
        }

        // All pods are tried at once, so that one whose deletion is refused does not protect the others.
        await Task.WhenAll(RunningPods(claim).Select(p => EvictAsync(p, cancellation)));
        return ReconcileResult.Done;
    }

    private void AddClaims(IEnumerable<KubeObject> claims)
    {
        foreach (KubeObject claim in claims)
        {
            _queue.Add(new TaintWork(false, claim.Key));
        }
    }

    private void PodSeen(KubeObject pod)
    {
        if (pod.Spec.Has("resourceClaims") || pod.Status.Has("extendedResourceClaimStatus"))
        {
            AddClaims(PodClaim.Of(pod).Select(static c => c.Claim ?? "")
                .Append(pod.Status.Get("extendedResourceClaimStatus").Text("resourceClaimName"))
                .Select(name => _claims.Get(new ObjectKey(pod.Namespace, name))).OfType<KubeObject>());
        }
    }

    /// <summary>Returns the claim's consumers that are bound to a node and are neither terminal nor terminating.</summary>
    private IEnumerable<KubeObject> RunningPods(KubeObject claim) => claim.Status.Items("reservedFor")
        .Select(user => _pods.Get(new ObjectKey(claim.Namespace, user.Text("name"))) is { } pod && pod.Uid == user.Text("uid") ? pod : null)
        .OfType<KubeObject>().Where(static p => p.IsActive() && p.NodeName().Length > 0);

    private async Task EvictAsync(KubeObject pod, CancellationToken cancellation)
    {
        try
        {
            JsonObject patch = DisruptionTarget.Patch(pod, "DeletionByDeviceTaintManager",
                "Device Taint manager: deleting due to NoExecute taint", _time.GetUtcNow());
            if (pod.Condition("DisruptionTarget").Text("reason") != "DeletionByDeviceTaintManager")
            {
                await _client.PatchAsync(Resources.Pods, pod.Key, PatchKind.Strategic, patch, RequestOptions.For("status"), cancellation);
                _events.Normal(pod, "DeviceTaintManagerEviction", "Marking for deletion");
            }

            await _client.DeleteAsync(Resources.Pods, pod.Key, new DeleteOptions { PreconditionUid = pod.Uid }, cancellation);
        }
        catch (StatusException e) when (e.IsGoneOrReplaced)
        {
            // The pod was already deleted or recreated.
        }
    }

    /// <summary>
    /// Sets the rule's EvictionInProgress condition. For a rule without the effect NoExecute, the message says how many pods it would
    /// evict, once per generation.
    /// </summary>
    private async Task ReportAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (_rules.Get(key) is not { IsDeleting: false } rule
            || (!TaintedDevices.Evicts(rule) && rule.Condition(InProgress).Long("observedGeneration", -1) == rule.Generation))
        {
            return;
        }

        int count = _claims.List().Where(c => TaintedDevices.Affects(rule, c)).SelectMany(RunningPods).DistinctBy(static p => p.Uid)
            .Count();
        string pods = CountedNoun.Of(count, "pod");
        (string value, string reason, string message) = !TaintedDevices.Evicts(rule)
            ? ("False", "NoEffect", $"with the effect NoExecute, {pods} would be evicted")
            : count > 0 ? ("True", "PodsPendingEviction", $"{pods} still to be evicted")
            : ("False", "Completed", "no pod is left to evict");
        JsonObject json = rule.ToNode();
        JsonObject status = json.Child("status");
        Conditions.Replace(status, InProgress, value, reason, message, _time.GetUtcNow(), withUpdateTime: false);
        Conditions.Find(status, InProgress)!.SetOrRemove("observedGeneration", rule.Generation); // set in the line before
        if (!JsonNode.DeepEquals(status, rule.Status.Object()))
        {
            await _client.UpdateStatusAsync(_rules.Resource, key, json, cancellation);
        }
    }
}
