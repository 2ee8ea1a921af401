using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Controllers.StatefulSets;

/// <summary>Performs a <see cref="StatefulStep"/>: writes the pods and claims of a StatefulSet, and records the events.</summary>
/// <remarks>Kubernetes: pkg/controller/statefulset/stateful_pod_control.go</remarks>
internal sealed class StatefulWriter
{
    private readonly KubeClient _client;
    private readonly EventRecorder _events;
    private readonly Informer _claims;
    private readonly PendingWrites _podWrites;
    private readonly PendingWrites _claimWrites;
    private readonly ClaimOwners _owners;

    public StatefulWriter(KubeClient client, EventRecorder events, Informer pods, Informer claims)
    {
        _client = client;
        _events = events;
        _claims = claims;
        _podWrites = new PendingWrites(client, pods);
        _claimWrites = new PendingWrites(client, claims);
        _owners = new ClaimOwners(client, claims, _claimWrites, events);
    }

    public async Task<bool> IsCacheBehindAsync(ObjectKey set, CancellationToken cancellation) =>
        await _podWrites.IsCacheBehindAsync(set, cancellation) || await _claimWrites.IsCacheBehindAsync(set, cancellation);

    public bool AwaitsClaims(ObjectKey set) => _claimWrites.IsWaiting(set);

    public void Forget(ObjectKey set)
    {
        _podWrites.Forget(set);
        _claimWrites.Forget(set);
    }

    /// <summary>Runs the phases until one fails, so that a set which cannot create its pods deletes no pod and no claim.</summary>
    public async Task ApplyAsync(KubeObject set, KubeObject current, KubeObject update, StatefulStep step, CancellationToken cancellation)
    {
        await ForAllAsync(set, step.Replicas, replica => replica switch
        {
            (int ordinal, null, _) => CreateAsync(set, StatefulPlan.RevisionFor(set, current, update, ordinal), ordinal, cancellation),
            (_, { } pod, ReplicaAction.Delete) => DeleteAsync(set, pod, cancellation),
            (int ordinal, { } pod, ReplicaAction action) => KeepAsync(set, pod, ordinal, action, cancellation),
        });
        await ForAllAsync(set, step.Condemned.FindAll(pod => !_owners.AreSet(set, pod)), pod => _owners.SetAsync(set, pod, cancellation));
        await ForAllAsync(set, step.ScaledDown, pod => DeleteAsync(set, pod, cancellation));
        foreach (KubeObject pod in step.Updated)
        {
            await DeleteAsync(set, pod, cancellation);
        }
    }

    private static async Task ForAllAsync<T>(KubeObject set, List<T> items, Func<T, Task> write)
    {
        if (set.Spec.Text("podManagementPolicy") != "Parallel")
        {
            foreach (T item in items)
            {
                await write(item);
            }

            return;
        }

        (_, Exception? failure) = await PodControl.SlowStartAsync(items.Count, i => write(items[i]));
        if (failure is not null)
        {
            throw failure;
        }
    }

    private async Task CreateAsync(KubeObject set, KubeObject revision, int ordinal, CancellationToken cancellation)
    {
        if (_owners.AreGoing(set, ordinal))
        {
            return;
        }

        string name = StatefulPods.PodName(set, ordinal);
        JsonObject pod = StatefulPods.Make(set, revision, ordinal);
        try
        {
            await CreateClaimsAsync(set, ordinal, cancellation);
            _podWrites.Creating(set, name);
            await _client.CreateAsync(Resources.Pods, set.Namespace, pod, cancellation);
            TellSuccess(set, "Create", name);
        }
        catch (StatusException e) when (!e.IsAlreadyExists && !PodControl.IsNamespaceTerminating(e))
        {
            TellFailure(set, "Create", name, e);
            await _owners.SetAsync(set, KubeObject.From(pod), cancellation); // the claims of a refused pod follow whenDeleted too
            throw;
        }
    }

    private async Task KeepAsync(KubeObject set, KubeObject pod, int ordinal, ReplicaAction action, CancellationToken cancellation)
    {
        bool isPending = pod.Phase() == "Pending";
        bool repairs = action == ReplicaAction.Repair;
        bool lacksStorage = repairs && !StatefulPods.HasStorage(set, pod, ordinal);
        bool repairsPod = lacksStorage || (repairs && !StatefulPods.HasIdentity(pod));
        bool repairsOwners = repairs && !isPending && !_owners.AreSet(set, pod);
        if (isPending || lacksStorage)
        {
            await CreateClaimsAsync(set, ordinal, cancellation);
        }

        try
        {
            if (isPending || repairsOwners)
            {
                await _owners.SetAsync(set, pod, cancellation);
            }

            if (repairsPod)
            {
                await _client.UpdateAsync(Resources.Pods, pod.Key, StatefulPods.Repaired(set, pod, ordinal), cancellation);
            }
        }
        catch (StatusException e) when (!e.IsConflict)
        {
            TellFailure(set, "Update", pod.Name, e);
            throw;
        }

        if (repairsPod || repairsOwners)
        {
            TellSuccess(set, "Update", pod.Name);
        }
    }

    // A claim outlives its pod and is reused by the next pod of that ordinal.
    private async Task CreateClaimsAsync(KubeObject set, int ordinal, CancellationToken cancellation)
    {
        Exception? first = null;
        foreach (JsonObject claim in StatefulPods.Claims(set, ordinal))
        {
            Exception? failure = await Retries.FailureOfAsync(EnsureClaimAsync(set, claim, ordinal, cancellation));
            first ??= failure;
        }

        if (first is not null)
        {
            throw first;
        }
    }

    private async Task EnsureClaimAsync(KubeObject set, JsonObject claim, int ordinal, CancellationToken cancellation)
    {
        string name = claim["metadata"]!["name"]!.GetValue<string>(); // StatefulPods.Claims always sets the name
        KubeObject? existing = _claims.Get(new ObjectKey(set.Namespace, name));
        if (existing is { IsDeleting: true })
        {
            throw Retries.Conflict($"pvc {name} is being deleted");
        }

        if (existing is not null)
        {
            return;
        }

        string pod = $"Pod {StatefulPods.PodName(set, ordinal)} in StatefulSet {set.Name}";
        try
        {
            _claimWrites.Creating(set, name);
            await _client.CreateAsync(Resources.PersistentVolumeClaims, set.Namespace, claim, cancellation);
            _events.Normal(set, "SuccessfulCreate", $"Create Claim {name} {pod} success");
        }
        catch (StatusException e) when (!e.IsAlreadyExists)
        {
            _events.Warning(set, "FailedCreate", $"Create Claim {name} for {pod} failed error: {e.Message}");
            throw;
        }
    }

    private async Task DeleteAsync(KubeObject set, KubeObject pod, CancellationToken cancellation)
    {
        try
        {
            // The resourceVersion precondition keeps a pod that has become available since the cache saw it.
            _podWrites.Changing(set, pod);
            await _client.DeleteAsync(Resources.Pods, pod.Key,
                new DeleteOptions { PreconditionUid = pod.Uid, PreconditionResourceVersion = pod.ResourceVersion }, cancellation);
            TellSuccess(set, "Delete", pod.Name);
        }
        catch (StatusException e) when (e.IsNotFound || e.IsConflict)
        {
            // The pod's deletion or change will queue the set again.
        }
        catch (StatusException e)
        {
            TellFailure(set, "Delete", pod.Name, e);
            throw;
        }
    }

    private void TellSuccess(KubeObject set, string verb, string pod) =>
        _events.Normal(set, "Successful" + verb, $"{verb} Pod {pod} in StatefulSet {set.Name} successful");

    private void TellFailure(KubeObject set, string verb, string pod, StatusException e) =>
        _events.Warning(set, "Failed" + verb, $"{verb} Pod {pod} in StatefulSet {set.Name} failed error: {e.Message}");
}
