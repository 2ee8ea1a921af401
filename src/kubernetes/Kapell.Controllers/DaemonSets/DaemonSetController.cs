using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.ReplicaSets;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Controllers.DaemonSets;

/// <summary>
/// Runs one pod of a DaemonSet on every eligible node. Rolling updates compare the pods with the hash of the newest ControllerRevision.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/daemon</remarks>
internal sealed class DaemonSetController : IReconciler<ObjectKey>
{
    private const string TargetIndex = "daemon-node";
    private const int BurstReplicas = 250;
    private readonly KubeClient _client;
    private readonly Informer _sets;
    private readonly Informer _pods;
    private readonly Informer _nodes;
    private readonly Informer _revisions;
    private readonly RevisionHistory _history;
    private readonly EventRecorder _events;
    private readonly FailureBackoff _failures;
    private readonly WorkQueue<ObjectKey> _queue;
    private readonly Expectations _expectations;
    private readonly PodControl _podControl;
    private readonly Claims _claims;
    private readonly TimeProvider _time;

    private DaemonSetController(ControllerContext context)
    {
        _client = context.ClientFor("daemon-set-controller");
        _time = context.Time;
        _sets = context.Informers.For(Resources.DaemonSets);
        _pods = context.Informers.For(Resources.Pods);
        _nodes = context.Informers.For(Resources.Nodes);
        _queue = context.WorkloadQueue();
        _expectations = new Expectations(_time);
        _events = context.RecorderFor("daemonset-controller", _client);
        _podControl = new PodControl(_client, _events);
        _failures = new FailureBackoff(_time);
        _revisions = context.Informers.For(Resources.ControllerRevisions);
        _revisions.AddIndex(Owners.ControllerIndexName, Owners.ControllerIndex);
        _history = new RevisionHistory(_client, Resources.DaemonSets, _revisions, DaemonPods.HashLabel);
        _claims = new Claims(_client, Resources.DaemonSets, Resources.Pods, _pods);
        _pods.AddIndex(Owners.ControllerIndexName, Owners.ControllerIndex);
        _sets.AddHandler(new InformerHandler
        {
            OnAdded = s => _queue.Add(s.Key), OnUpdated = (_, s) => _queue.Add(s.Key), OnDeleted = s => _expectations.Forget(s.Key),
        });
        _pods.AddHandler(new InformerHandler { OnAdded = PodAdded, OnUpdated = PodChanged, OnDeleted = PodGone });
        _pods.AddIndex(TargetIndex, static p => Owners.ControllerOf(p) is { Kind: "DaemonSet" } ? [DaemonPods.TargetNode(p)] : []);
        _revisions.AddHandler(InformerHandler.ForAll(AddOwnerOrAdopters));
        _nodes.AddHandler(new InformerHandler { OnAdded = NodeChanged, OnUpdated = NodeUpdated, OnDeleted = NodeDeleted });
    }

    public string Name => "daemonset-controller";

    public static IController Create(ControllerContext context)
    {
        DaemonSetController c = new(context);
        return new QueueController<ObjectKey>(c, c._queue, context.Options.ConcurrentDaemonSetSyncs,
            [c._sets, c._pods, c._nodes, c._revisions], context.LogFor(c.Name));
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (_sets.Get(key) is not { } set)
        {
            _expectations.Forget(key);
            return ReconcileResult.Done;
        }

        LabelMatch selector = LabelMatch.Of(set.Spec.Get("selector"));
        if (selector.IsEmpty)
        {
            _events.Warning(set, "SelectingAll", "This daemon set is selecting all pods. A non-empty selector is required.");
            return ReconcileResult.Done;
        }

        IReadOnlyList<KubeObject> nodes = [.. _nodes.List().OrderBy(n => n.Name, StringComparer.Ordinal)];
        bool mayChange = _expectations.Satisfied(key); // read before listing, or the list could lack an observed pod
        List<KubeObject> pods = await _claims.ClaimAsync(set, selector, _ => true, cancellation);
        if (set.IsDeleting)
        {
            return ReconcileResult.Done;
        }

        RevisionState revisions = await _history.SyncAsync(set, selector, cancellation);
        DaemonRevision revision = DaemonRevision.Of(set, revisions);
        DateTimeOffset now = _time.GetUtcNow();
        JsonObject status = DaemonPlan.Status(set, nodes, pods, revision, now);
        Exception? failure = null;
        if (mayChange)
        {
            DaemonChanges changes = DaemonPlan.Changes(set, nodes, pods, revision, now, p => MayReplace(set, p));
            if (changes.IsEmpty)
            {
                changes = DaemonPlan.Roll(set, nodes, pods, revision, now);
            }

            failure = await ApplyAsync(set, changes, revision, cancellation);
            failure ??= await Retries.FailureOfAsync(TruncateAsync(set, revisions, pods, cancellation));
            status.SetOrRemove("observedGeneration", set.Generation);
        }

        if (revisions.Collisions > 0)
        {
            status["collisionCount"] = revisions.Collisions;
        }

        await UpdateStatusAsync(set, status, cancellation);
        if (failure is not null)
        {
            throw failure;
        }

        long minReady = set.Spec.Long("minReadySeconds");
        return minReady > 0 && pods.Any(p => p.IsReady() && !p.IsAvailable(minReady, now))
            ? ReconcileResult.After(ReplicaSetController.UntilAvailable(pods, minReady, now)) : ReconcileResult.Done;
    }

    // Old revisions that pods use are kept, but unlike those of a StatefulSet they count against the limit.
    private Task TruncateAsync(KubeObject set, RevisionState revisions, List<KubeObject> pods, CancellationToken cancellation)
    {
        HashSet<string> live = [.. pods.Select(p => p.Labels.GetValueOrDefault(DaemonPods.HashLabel, ""))];
        KubeObject[] old = [.. revisions.All.Where(r => r.Name != revisions.Update.Name)];
        return _history.TruncateAsync(set, old.Where(r => !live.Contains(DaemonRevision.HashOf(r))), old.Length, cancellation);
    }

    // Back off before replacing a failed pod, or a node that rejects the pod would cause a hot loop.
    // Kubernetes: pkg/controller/daemon/daemon_controller.go failedPodsBackoff
    private bool MayReplace(KubeObject set, KubeObject pod)
    {
        string node = DaemonPods.TargetNode(pod);
        if (pod.Phase() == "Succeeded")
        {
            _events.Normal(set, "SucceededDaemonPod",
                $"Found succeeded daemon pod {pod.Namespace}/{pod.Name} on node {node}, will try to delete it");
            return true;
        }

        string key = $"{set.Uid}/{set.Status.Long("observedGeneration")}/{node}";
        TimeSpan wait = _failures.Next(key, pod.Uid);
        if (wait > TimeSpan.Zero)
        {
            _queue.AddAfter(set.Key, wait);
            return false;
        }

        _events.Warning(set, "FailedDaemonPod",
            $"Found failed daemon pod {pod.Namespace}/{pod.Name} on node {node}, will try to kill it");
        return true;
    }

    private async Task<Exception?> ApplyAsync(KubeObject set, DaemonChanges changes, DaemonRevision revision,
        CancellationToken cancellation)
    {
        string[] create = [.. changes.CreateOn.Take(BurstReplicas)];
        KubeObject[] delete = [.. changes.Delete.Take(BurstReplicas)];
        _expectations.ExpectCreations(set.Key, create.Length);
        (int succeeded, Exception? failure) = await PodControl.SlowStartAsync(
            create.Length, i => _podControl.CreateAsync(set, DaemonPods.Make(set, create[i], revision), cancellation));
        for (int i = succeeded; i < create.Length; i++)
        {
            _expectations.CreationObserved(set.Key);
        }

        (_, Exception? deleteFailure) = await _podControl.DeleteAllAsync(set, delete, _expectations, cancellation);
        failure ??= deleteFailure;
        return failure is StatusException s && PodControl.IsNamespaceTerminating(s) ? null : failure;
    }

    private async Task UpdateStatusAsync(KubeObject set, JsonObject status, CancellationToken cancellation)
    {
        if (!JsonNode.DeepEquals(status, set.Status.Object()))
        {
            JsonObject json = set.ToNode();
            json["status"] = status;
            await _client.UpdateStatusAsync(Resources.DaemonSets, set.Key, json, cancellation);
        }
    }

    private KubeObject? OwnerOf(KubeObject pod) =>
        Owners.ControllerOf(pod) is { Kind: "DaemonSet" } r && _sets.Get(new ObjectKey(pod.Namespace, r.Name)) is { } set
            && set.Uid == r.Uid ? set : null;

    private void PodAdded(KubeObject pod)
    {
        if (pod.IsDeleting)
        {
            PodGone(pod);
        }
        else if (OwnerOf(pod) is { } set)
        {
            _expectations.CreationObserved(set.Key);
            _queue.Add(set.Key);
        }
        else
        {
            AddOwnerOrAdopters(pod);
        }
    }

    private void PodChanged(KubeObject old, KubeObject pod)
    {
        if (OwnerOf(old) is { } former)
        {
            _queue.Add(former.Key); // the pod may have lost its owner
        }

        if (pod.IsDeleting)
        {
            PodGone(pod);
        }
        else
        {
            AddOwnerOrAdopters(pod);
        }
    }

    private void AddOwnerOrAdopters(KubeObject child)
    {
        OwnerReference? owner = Owners.ControllerOf(child);
        if (owner is { Kind: "DaemonSet", Name: string name })
        {
            _queue.Add(new ObjectKey(child.Namespace, name));
        }
        else if (owner is null)
        {
            foreach (KubeObject set in _sets.Store.List(child.Namespace)
                .Where(s => LabelMatch.Of(s.Spec.Get("selector")).Matches(child.Labels)))
            {
                _queue.Add(set.Key);
            }
        }
    }

    private void PodGone(KubeObject pod)
    {
        if (OwnerOf(pod) is { } set)
        {
            _expectations.DeletionObserved(set.Key, pod.Uid);
            _queue.Add(set.Key);
        }
    }

    private void NodeUpdated(KubeObject old, KubeObject node)
    {
        if (old.Spec.Get("taints").ToString() != node.Spec.Get("taints").ToString()
            || old.Metadata.Get("labels").ToString() != node.Metadata.Get("labels").ToString())
        {
            NodeChanged(node);
        }
    }

    // Kubernetes: pkg/controller/daemon/daemon_controller.go syncNodeUpdate
    private void NodeChanged(KubeObject node)
    {
        HashSet<string?> present = SetsOn(node);
        foreach (KubeObject set in _sets.List())
        {
            (bool shouldRun, bool mayStay) = DaemonPods.Fits(set, node);
            bool needsSync = present.Contains(set.Uid) ? !mayStay || set.Status.Long("numberMisscheduled") > 0 : shouldRun;
            if (needsSync)
            {
                _queue.Add(set.Key);
            }
        }
    }

    private void NodeDeleted(KubeObject node)
    {
        HashSet<string?> present = SetsOn(node);
        foreach (KubeObject set in _sets.List().Where(set => present.Contains(set.Uid) || DaemonPods.Fits(set, node).ShouldRun))
        {
            _queue.Add(set.Key);
        }
    }

    /// <summary>The UIDs of the controllers that have a pod on this node, or one that waits for it.</summary>
    private HashSet<string?> SetsOn(KubeObject node) =>
        [.. _pods.Store.ByIndex(TargetIndex, node.Name).Select(p => Owners.ControllerOf(p)?.Uid)];
}
