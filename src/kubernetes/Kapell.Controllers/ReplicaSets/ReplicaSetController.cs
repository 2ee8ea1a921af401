using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Controllers.ReplicaSets;

/// <summary>Maintains the desired number of pods for a ReplicaSet or a ReplicationController.</summary>
/// <remarks>Kubernetes: pkg/controller/replicaset, pkg/controller/replication</remarks>
internal sealed class ReplicaSetController : IReconciler<ObjectKey>
{
    private const int BurstReplicas = 500, LargeReplicas = 200;
    private readonly ReplicaKind _kind;
    private readonly KubeClient _client;
    private readonly Informer _replicaSets;
    private readonly Informer _pods;
    private readonly WorkQueue<ObjectKey> _queue;
    private readonly Expectations _expectations;
    private readonly PodControl _podControl;
    private readonly Claims _claims;
    private readonly TimeProvider _time;

    private ReplicaSetController(ControllerContext context, ReplicaKind kind)
    {
        _kind = kind;
        _client = context.ClientFor(kind.Account);
        _time = context.Time;
        _replicaSets = context.Informers.For(kind.Resource);
        _pods = context.Informers.For(Resources.Pods);
        _queue = context.WorkloadQueue();
        _expectations = new Expectations(_time);
        _podControl = new PodControl(_client, context.RecorderFor(kind.Account, _client));
        _claims = new Claims(_client, kind.Resource, Resources.Pods, _pods);
        _pods.AddIndex(Owners.ControllerIndexName, Owners.ControllerIndex);
        _replicaSets.AddIndex(Owners.ControllerIndexName, Owners.ControllerIndex);
        _replicaSets.AddHandler(new InformerHandler
        {
            OnAdded = rs => _queue.Add(rs.Key), OnUpdated = (_, rs) => _queue.Add(rs.Key),
            OnDeleted = rs =>
            {
                _expectations.Forget(rs.Key);
                _queue.Add(rs.Key);
            },
        });
        _pods.AddHandler(new InformerHandler { OnAdded = PodAdded, OnUpdated = PodUpdated, OnDeleted = PodDeleted });
    }

    public string Name => _kind.Controller;

    public static IController Create(ControllerContext context) => Create(context, ReplicaKind.ReplicaSet);

    /// <summary>Creates the controller for ReplicationControllers.</summary>
    public static IController CreateForReplicationControllers(ControllerContext context) =>
        Create(context, ReplicaKind.ReplicationController);

    private static QueueController<ObjectKey> Create(ControllerContext context, ReplicaKind kind)
    {
        ReplicaSetController c = new(context, kind);
        int workers = kind == ReplicaKind.ReplicaSet ? context.Options.ConcurrentReplicaSetSyncs : context.Options.ConcurrentRcSyncs;
        return new QueueController<ObjectKey>(c, c._queue, workers, [c._replicaSets, c._pods], context.LogFor(c.Name));
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (_replicaSets.Get(key) is not { } rs)
        {
            _expectations.Forget(key);
            return ReconcileResult.Done;
        }

        bool mayChange = _expectations.Satisfied(key);
        IReadOnlySet<string> deleted = _expectations.UnobservedDeletions(key);
        LabelMatch selector = _kind.SelectorOf(rs);
        List<KubeObject> claimed = await _claims.ClaimAsync(rs, selector, p => p.IsActive(), cancellation);
        claimed.RemoveAll(static p => p.IsFinished());
        // A deleted pod that the cache still shows is not reported as available, or a rollout would count on it.
        List<KubeObject> pods = [.. claimed.Where(p => !p.IsDeleting && (mayChange || !deleted.Contains(p.Uid)))];
        int terminating = claimed.Count - pods.Count;
        Exception? failure = null;
        (string, string)? condition = null;
        if (mayChange && !rs.IsDeleting)
        {
            long wanted = rs.Spec.Long("replicas", 1);
            failure = await ScaleAsync(rs, pods, wanted, cancellation);
            if (failure is not null)
            {
                condition = pods.Count < wanted ? ("FailedCreate", failure.Message)
                    : ("FailedDelete", "unable to delete pods: " + failure.Message);
            }
        }

        KubeObject? updated = await UpdateStatusAsync(rs, pods, terminating, condition, mayChange, cancellation);
        if (failure is not null)
        {
            throw failure;
        }

        // A ready pod becomes available after minReadySeconds without any event, so requeue.
        // Kubernetes: pkg/controller/replicaset/replica_set.go
        long minReady = rs.Spec.Long("minReadySeconds");
        return minReady > 0 && (updated ?? rs).Status.Long("availableReplicas") < (updated ?? rs).Status.Long("readyReplicas")
            ? ReconcileResult.After(UntilAvailable(pods, minReady, _time.GetUtcNow()))
            : ReconcileResult.Done;
    }

    /// <summary>The time until the next ready pod is available, with a second for truncated timestamps; at most minReadySeconds.</summary>
    internal static TimeSpan UntilAvailable(IEnumerable<KubeObject> pods, long minReady, DateTimeOffset now) =>
        pods.Where(static p => p.IsReady()).Select(p => p.ReadySince().PlusSeconds(minReady + 1) - now)
            .Where(static left => left > TimeSpan.Zero).Append(BoundedTime.Seconds(minReady)).Min();

    private async Task<Exception?> ScaleAsync(KubeObject rs, List<KubeObject> pods, long wanted, CancellationToken cancellation)
    {
        long difference = wanted - pods.Count;
        if (difference > 0)
        {
            return await CreateAsync(rs, (int)Math.Min(difference, BurstReplicas), cancellation);
        }

        return difference < 0 ? await DeleteAsync(rs, pods, (int)Math.Min(-difference, BurstReplicas), cancellation) : null;
    }

    private async Task<Exception?> CreateAsync(KubeObject rs, int count, CancellationToken cancellation)
    {
        _expectations.ExpectCreations(rs.Key, count);
        (int succeeded, Exception? failure) = await PodControl.SlowStartAsync(count, async _ =>
        {
            JsonObject pod = PodControl.FromTemplate(rs.Spec.Get("template"), rs);
            await _podControl.CreateAsync(rs, pod, cancellation);
        });
        for (int i = succeeded; i < count; i++)
        {
            _expectations.CreationObserved(rs.Key);
        }

        return failure is StatusException e && PodControl.IsNamespaceTerminating(e) ? null : failure;
    }

    private async Task<Exception?> DeleteAsync(KubeObject rs, List<KubeObject> pods, int count, CancellationToken cancellation)
    {
        List<KubeObject> doomed = PodRanking.ToDelete(pods, Related(rs), count);
        return (await _podControl.DeleteAllAsync(rs, doomed, _expectations, cancellation)).Failure;
    }

    // The pods of all ReplicaSets of the same Deployment are used to find crowded nodes.
    // Kubernetes: pkg/controller/replicaset/replica_set.go getIndirectlyRelatedPods
    private List<KubeObject> Related(KubeObject rs)
    {
        if (Owners.ControllerOf(rs) is not { } controller)
        {
            return [];
        }

        return
        [
            .. _replicaSets.Store.ByIndex(Owners.ControllerIndexName, controller.Uid)
                .SelectMany(sibling => _pods.Store.ByIndex(Owners.ControllerIndexName, sibling.Uid)),
        ];
    }

    private async Task<KubeObject?> UpdateStatusAsync(
        KubeObject rs, List<KubeObject> pods, int terminating, (string, string)? failure, bool counted, CancellationToken cancellation)
    {
        // If this sync did not try to scale, the existing ReplicaFailure condition is kept.
        JsonObject status = ReplicaSetStatus.Of(rs, pods, counted ? failure : Failure(rs), _time.GetUtcNow());
        if (_kind == ReplicaKind.ReplicaSet)
        {
            status["terminatingReplicas"] = terminating;
        }

        if (JsonNode.DeepEquals(status, rs.Status.Object()))
        {
            return null;
        }

        JsonObject changed = rs.ToNode();
        changed["status"] = status;
        return await _client.UpdateStatusAsync(_kind.Resource, rs.Key, changed, cancellation);
    }

    private static (string, string)? Failure(KubeObject rs)
    {
        System.Text.Json.JsonElement c = rs.Condition("ReplicaFailure");
        return c.ValueKind == System.Text.Json.JsonValueKind.Object ? (c.Text("reason"), c.Text("message")) : null;
    }

    private KubeObject? OwnerOf(KubeObject pod) =>
        Owners.ControllerOf(pod) is { } r && r.Kind == _kind.Kind && _replicaSets.Get(new ObjectKey(pod.Namespace, r.Name)) is { } rs
            && rs.Uid == r.Uid ? rs : null;

    private void PodAdded(KubeObject pod)
    {
        if (pod.IsDeleting)
        {
            // After a controller restart, a pod may already be terminating when it is first observed.
            PodDeleted(pod);
            return;
        }

        if (OwnerOf(pod) is { } rs)
        {
            _expectations.CreationObserved(rs.Key);
            Recount(rs, pod);
        }
        else if (Owners.ControllerOf(pod) is null)
        {
            AddMatching(pod);
        }
    }

    private void PodUpdated(KubeObject old, KubeObject pod)
    {
        if (pod.IsDeleting)
        {
            // A pod is replaced as soon as it is terminating, without waiting for its removal.
            PodDeleted(pod);
            return;
        }

        KubeObject? before = OwnerOf(old);
        KubeObject? now = OwnerOf(pod);
        if (before is not null && before.Uid != now?.Uid)
        {
            _queue.Add(before.Key);
        }

        if (now is not null)
        {
            Recount(now, pod);
            long minReady = now.Spec.Long("minReadySeconds");
            if (minReady > 0 && !old.IsReady() && pod.IsReady())
            {
                // Add one second, because API timestamps are truncated to whole seconds.
                _queue.AddAfter(now.Key, BoundedTime.Seconds(minReady + 1));
            }
        }
        else if (Owners.ControllerOf(pod) is null)
        {
            AddMatching(pod);
        }
    }

    /// <summary>
    /// Queues a ReplicaSet for a change of its pod. Each sync reads all pods and writes a status, so a large set collects changes for a
    /// millisecond per replica, up to a second. A pod that has ended is replaced at once.
    /// </summary>
    private void Recount(KubeObject rs, KubeObject pod)
    {
        if (rs.Spec.Long("replicas", 1) is >= LargeReplicas and var replicas && !pod.IsFinished())
        {
            _queue.AddAfter(rs.Key, TimeSpan.FromMilliseconds(Math.Min(replicas, 1000)));
        }
        else
        {
            _queue.Add(rs.Key);
        }
    }

    private void PodDeleted(KubeObject pod)
    {
        if (OwnerOf(pod) is { } rs)
        {
            _expectations.DeletionObserved(rs.Key, pod.Uid);
            _queue.Add(rs.Key);
        }
    }

    private void AddMatching(KubeObject pod)
    {
        foreach (KubeObject rs in _replicaSets.Store.List(pod.Namespace).Where(rs => _kind.SelectorOf(rs).Matches(pod.Labels)))
        {
            _queue.Add(rs.Key);
        }
    }
}
