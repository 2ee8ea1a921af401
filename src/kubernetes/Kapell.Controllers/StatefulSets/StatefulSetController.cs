using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.ReplicaSets;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Controllers.StatefulSets;

/// <summary>
/// Manages the pods of StatefulSets, which have stable names and are created and deleted in order. No expectations are needed, because the
/// API server rejects a second pod of the same name. Claims are created here and bound by the volume binder.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/statefulset</remarks>
internal sealed class StatefulSetController : IReconciler<ObjectKey>
{
    private readonly KubeClient _client;
    private readonly Informer _sets;
    private readonly Informer _pods;
    private readonly Informer _revisions;
    private readonly WorkQueue<ObjectKey> _queue;
    private readonly Informer _volumeClaims;
    private readonly Claims _claims;
    private readonly StatefulWriter _writer;
    private readonly RevisionHistory _history;
    private readonly TimeProvider _time;

    private StatefulSetController(ControllerContext context)
    {
        _client = context.ClientFor("statefulset-controller");
        _time = context.Time;
        _sets = context.Informers.For(Resources.StatefulSets);
        _pods = context.Informers.For(Resources.Pods);
        _revisions = context.Informers.For(Resources.ControllerRevisions);
        _volumeClaims = context.Informers.For(Resources.PersistentVolumeClaims);
        _queue = context.WorkloadQueue();
        _writer = new StatefulWriter(_client, context.RecorderFor("statefulset-controller", _client), _pods, _volumeClaims);
        _pods.AddIndex(Owners.ControllerIndexName, Owners.ControllerIndex);
        _revisions.AddIndex(Owners.ControllerIndexName, Owners.ControllerIndex);
        _claims = new Claims(_client, Resources.StatefulSets, Resources.Pods, _pods)
        {
            IsMember = static (set, pod) => StatefulPods.Ordinal(set, pod.Name) >= 0,
        };
        _history = new RevisionHistory(_client, Resources.StatefulSets, _revisions, StatefulPods.HashLabel);
        _sets.AddHandler(InformerHandler.ForAll(s => _queue.Add(s.Key)));
        _pods.AddHandler(new InformerHandler { OnAdded = Notice, OnUpdated = PodUpdated, OnDeleted = Notice });
        _volumeClaims.AddHandler(InformerHandler.ForAll(ClaimChanged));
    }

    public string Name => "statefulset-controller";

    public static IController Create(ControllerContext context)
    {
        StatefulSetController c = new(context);
        return new QueueController<ObjectKey>(
            c, c._queue, context.Options.ConcurrentStatefulSetSyncs, [c._sets, c._pods, c._revisions, c._volumeClaims],
            context.LogFor(c.Name));
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (_sets.Get(key) is not { } set)
        {
            _writer.Forget(key);
            return ReconcileResult.Done;
        }

        if (await _writer.IsCacheBehindAsync(key, cancellation))
        {
            return PendingWrites.Wait;
        }

        LabelMatch selector = LabelMatch.Of(set.Spec.Get("selector"));
        List<KubeObject> pods = await _claims.ClaimAsync(set, selector, _ => true, cancellation);
        DateTimeOffset now = _time.GetUtcNow();
        if (set.IsDeleting)
        {
            JsonObject status = StatefulPlan.Status(set, set.Status.Text("currentRevision"), set.Status.Text("updateRevision"), pods, now);
            await UpdateStatusAsync(set, status, cancellation);
        }
        else
        {
            await SyncAsync(set, await _history.SyncAsync(set, selector, cancellation), pods, now, cancellation);
        }

        long minReady = set.Spec.Long("minReadySeconds");
        return minReady > 0 && pods.Any(p => p.IsReady() && !p.IsAvailable(minReady, now))
            ? ReconcileResult.After(ReplicaSetController.UntilAvailable(pods, minReady, now)) : ReconcileResult.Done;
    }

    private async Task SyncAsync(KubeObject set, RevisionState revisions, List<KubeObject> pods, DateTimeOffset now,
        CancellationToken cancellation)
    {
        KubeObject update = revisions.Update;
        KubeObject current = revisions.All.FirstOrDefault(r => r.Name == set.Status.Text("currentRevision")) ?? update;
        StatefulStep step = StatefulPlan.Next(set, update, pods, now);
        Exception? failure = await Retries.FailureOfAsync(_writer.ApplyAsync(set, current, update, step, cancellation));
        JsonObject status = StatefulPlan.Status(set, current.Name, update.Name, pods, now);
        status["collisionCount"] = revisions.Collisions;
        await UpdateStatusAsync(set, status, cancellation);
        HashSet<string> live = [current.Name, update.Name, .. pods.Select(StatefulPods.RevisionOf)];
        KubeObject[] unused = [.. revisions.All.Where(r => !live.Contains(r.Name))];
        await _history.TruncateAsync(set, unused, unused.Length, cancellation);
        if (failure is not null && !(failure is StatusException e && PodControl.IsNamespaceTerminating(e)))
        {
            throw failure;
        }
    }

    private async Task UpdateStatusAsync(KubeObject set, JsonObject status, CancellationToken cancellation)
    {
        if (!JsonNode.DeepEquals(status, set.Status.Object()))
        {
            JsonObject json = set.ToNode();
            json["status"] = status;
            await _client.UpdateStatusAsync(Resources.StatefulSets, set.Key, json, cancellation);
        }
    }

    // A missing pod may wait for its claim to be released or removed, and a sync for the cache to show its last write of a claim.
    // The claim's name is TEMPLATE-POD.
    private void ClaimChanged(KubeObject claim)
    {
        foreach (KubeObject set in _sets.Store.List(claim.Namespace))
        {
            int at = claim.Name.LastIndexOf($"-{set.Name}-", StringComparison.Ordinal);
            if (at >= 0 && (_writer.AwaitsClaims(set.Key) || _pods.Get(new ObjectKey(claim.Namespace, claim.Name[(at + 1)..])) is null))
            {
                _queue.Add(set.Key);
            }
        }
    }

    private void PodUpdated(KubeObject old, KubeObject pod)
    {
        if (Owners.ControllerOf(old) is { Kind: "StatefulSet" } former && former != Owners.ControllerOf(pod))
        {
            Notice(old);
        }

        Notice(pod);
    }

    private void Notice(KubeObject pod)
    {
        if (Owners.ControllerOf(pod) is { Kind: "StatefulSet" } r)
        {
            _queue.Add(new ObjectKey(pod.Namespace, r.Name));
        }
        else if (Owners.ControllerOf(pod) is null)
        {
            foreach (KubeObject set in _sets.Store.List(pod.Namespace)
                .Where(s => LabelMatch.Of(s.Spec.Get("selector")).Matches(pod.Labels)))
            {
                _queue.Add(set.Key);
            }
        }
    }
}
