using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Controllers.Disruptions;

/// <summary>Maintains the status of PodDisruptionBudgets, from which the API server grants evictions.</summary>
/// <remarks>Kubernetes: pkg/controller/disruption</remarks>
internal sealed class DisruptionController : IReconciler<ObjectKey>
{
    private readonly KubeClient _client;
    private readonly Informer _budgets;
    private readonly Informer _pods;
    private readonly Informer _replicaSets;
    private readonly Informer _deployments;
    private readonly Informer _statefulSets;
    private readonly Informer _replicationControllers;
    private readonly WorkQueue<ObjectKey> _queue;
    private readonly EventRecorder _events;
    private readonly TimeProvider _time;
    private readonly WorkloadScales _scales;

    private DisruptionController(ControllerContext context)
    {
        _client = context.ClientFor("disruption-controller");
        _time = context.Time;
        _scales = new WorkloadScales(_client);
        _budgets = context.Informers.For(Resources.PodDisruptionBudgets);
        _pods = context.Informers.For(Resources.Pods);
        _replicaSets = context.Informers.For(Resources.ReplicaSets);
        _deployments = context.Informers.For(Resources.Deployments);
        _statefulSets = context.Informers.For(Resources.StatefulSets);
        _replicationControllers = context.Informers.For(Resources.ReplicationControllers);
        _queue = context.Queue();
        _events = context.RecorderFor("controllermanager", _client);
        _budgets.AddHandler(InformerHandler.ForAll(b => _queue.Add(b.Key)));
        _pods.AddHandler(new InformerHandler
        {
            OnAdded = AddMatching, OnDeleted = AddMatching,
            OnUpdated = (old, pod) =>
            {
                AddMatching(old);
                AddMatching(pod);
            },
        });
        foreach (Informer workloads in (Informer[])[_replicaSets, _deployments, _statefulSets, _replicationControllers])
        {
            workloads.AddHandler(new InformerHandler { OnAdded = AddBudgetsBeside, OnUpdated = ScaleChanged });
        }
    }

    public string Name => "disruption-controller";

    public static IController Create(ControllerContext context)
    {
        DisruptionController c = new(context);
        return new QueueController<ObjectKey>(
            c, c._queue, context.Options.ConcurrentDisruptionSyncs,
            [c._budgets, c._pods, c._replicaSets, c._deployments, c._statefulSets, c._replicationControllers], context.LogFor(c.Name));
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (_budgets.Get(key) is not { } budget)
        {
            return ReconcileResult.Done;
        }

        DateTimeOffset now = _time.GetUtcNow();
        LabelMatch selector = LabelMatch.Of(budget.Spec.Get("selector"));
        KubeObject[] pods = [.. _pods.Store.List(key.Namespace).Where(p => selector.Matches(p.Labels))];
        if (pods.Length == 0)
        {
            _events.Normal(budget, "NoPods", "No matching pods found");
        }

        long wanted = 0;
        if (BudgetPlan.CountsWorkloads(budget))
        {
            string? fault;
            try
            {
                (wanted, fault) = await WantedAsync(budget, pods, cancellation);
            }
            catch (StatusException e)
            {
                await UpdateStatusAsync(budget, BudgetPlan.Failed(budget, e.Message, now), cancellation);
                throw;
            }

            if (fault is not null)
            {
                _events.Warning(budget, "CalculateExpectedPodCountFailed", "Failed to calculate the number of expected pods: " + fault);
                await UpdateStatusAsync(budget, BudgetPlan.Failed(budget, fault, now), cancellation);
                return ReconcileResult.Done;
            }
        }

        JsonObject disrupted = BudgetPlan.Disrupted(budget, pods, now, pod => _events.Warning(
            pod, "NotDeleted", $"Pod was expected by PDB {budget.Namespace}/{budget.Name} to be deleted but it wasn't"),
            out DateTimeOffset? recheck);
        await UpdateStatusAsync(budget, BudgetPlan.Status(budget, pods, BudgetPlan.Need(budget, wanted, pods.Length), disrupted, now),
            cancellation);
        return recheck is { } at ? ReconcileResult.After(at - now) : ReconcileResult.Done;
    }

    /// <summary>Sums spec.replicas of the pods' workloads, counting each workload once.</summary>
    private async Task<(long Wanted, string? Fault)> WantedAsync(KubeObject budget, KubeObject[] pods, CancellationToken cancellation)
    {
        Dictionary<string, long> scales = new(StringComparer.Ordinal);
        List<string> unmanaged = [];
        foreach (KubeObject pod in pods)
        {
            if (Owners.ControllerOf(pod) is not { } owner)
            {
                unmanaged.Add(pod.Name);
                continue;
            }

            if (scales.ContainsKey(owner.Uid))
            {
                continue;
            }

            string missing = $"found no controllers for pod \"{pod.Name}\"";
            if (InformerOf(owner) is not null)
            {
                if (Scaled(pod.Namespace, owner) is not { } workload)
                {
                    return (0, missing);
                }

                scales[workload.Uid] = workload.Spec.Long("replicas", 1);
            }
            else if (await _scales.FindAsync(owner, cancellation) is { } resource)
            {
                if (await _scales.ReplicasAsync(resource, pod.Namespace, owner, cancellation) is not { } replicas)
                {
                    return (0, missing);
                }

                scales[owner.Uid] = replicas;
            }
            else
            {
                return (0, $"{owner.Kind.ToLowerInvariant()}s.{owner.ApiVersion.Split('/')[0]} does not implement the scale subresource");
            }
        }

        if (unmanaged.Count > 0)
        {
            _events.Warning(budget, "UnmanagedPods",
                $"Pods selected by this PodDisruptionBudget (selector: {budget.Spec.Get("selector")}) were found to be unmanaged. As a "
                + $"result, the status of the PDB "
                + "cannot be calculated correctly, which may result in undefined behavior. To account for these pods please set "
                + "\".spec.minAvailable\" field of the PDB to an integer value.");
        }

        return (scales.Values.Sum(), null);
    }

    // For a ReplicaSet that a Deployment owns, the Deployment's replica count is used instead.
    private KubeObject? Scaled(string ns, OwnerReference owner)
    {
        KubeObject? found = InformerOf(owner)?.Get(new ObjectKey(ns, owner.Name));
        if (found is null || found.Uid != owner.Uid)
        {
            return null;
        }

        return owner.Kind == "ReplicaSet" && Owners.ControllerOf(found) is { } above && InformerOf(above) == _deployments
            ? Scaled(ns, above) ?? found : found;
    }

    private Informer? InformerOf(OwnerReference owner) => (owner.ApiVersion.Split('/')[0], owner.Kind) switch
    {
        ("apps" or "extensions", "ReplicaSet") => _replicaSets,
        ("apps" or "extensions", "Deployment") => _deployments,
        ("apps", "StatefulSet") => _statefulSets,
        ("v1", "ReplicationController") => _replicationControllers,
        _ => null,
    };

    private async Task UpdateStatusAsync(KubeObject budget, JsonObject status, CancellationToken cancellation)
    {
        if (!JsonNode.DeepEquals(status, budget.Status.Object()))
        {
            JsonObject json = budget.ToNode();
            json["status"] = status;
            await _client.UpdateStatusAsync(Resources.PodDisruptionBudgets, budget.Key, json, cancellation);
        }
    }

    private void AddMatching(KubeObject pod)
    {
        foreach (KubeObject budget in _budgets.Store.List(pod.Namespace)
            .Where(b => LabelMatch.Of(b.Spec.Get("selector")).Matches(pod.Labels)))
        {
            _queue.Add(budget.Key);
        }
    }

    // After a scale-down the pods' deletion causes the count. Before it, they would still count as healthy and allow too many evictions.
    private void ScaleChanged(KubeObject old, KubeObject now)
    {
        if (old.Spec.Long("replicas", 1) < now.Spec.Long("replicas", 1))
        {
            AddBudgetsBeside(now);
        }
    }

    private void AddBudgetsBeside(KubeObject workload)
    {
        foreach (KubeObject budget in _budgets.Store.List(workload.Namespace))
        {
            _queue.Add(budget.Key);
        }
    }
}
