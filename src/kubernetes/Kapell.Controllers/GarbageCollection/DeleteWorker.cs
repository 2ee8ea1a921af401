using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Queues;
using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Controllers.GarbageCollection;

/// <summary>
/// Deletes objects whose owners no longer exist. The graph may be stale, so the object and its owners are read from the API server, and
/// every delete has a UID precondition.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/garbagecollector/garbagecollector.go attemptToDeleteItem</remarks>
internal sealed class DeleteWorker(KubeClient client, GarbageCollector collector, ResourceMap resources) : IReconciler<string>
{
    private enum OwnerState
    {
        Solid,
        Dangling,
        WaitsForDependents,
    }

    public string Name => "garbage-collector-delete";

    public async Task<ReconcileResult> ReconcileAsync(string key, CancellationToken cancellation)
    {
        if (collector.Node(key) is not { } node || (node.IsBeingDeleted && !node.IsDeletingDependents))
        {
            return ReconcileResult.Done;
        }

        if (resources.Find(node.Identity.Group, node.Identity.Kind) is not { } resource)
        {
            collector.LookAfterDiscovery(key);
            return ReconcileResult.Done;
        }

        KubeObject? live = await client.FindAsync(resource.Resource, node.Identity.Key, cancellation);
        if (live is null || live.Uid != key)
        {
            collector.NoteGone(key);
            return ReconcileResult.Done;
        }

        if (node.IsVirtual)
        {
            // The object exists, so its informer will replace the virtual node.
            return ReconcileResult.Done;
        }

        if (node.IsDeletingDependents)
        {
            await LetGoAsync(node, resource, live, cancellation);
            return ReconcileResult.Done;
        }

        await JudgeAsync(node, resource, live, cancellation);
        return ReconcileResult.Done;
    }

    /// <summary>Removes the foregroundDeletion finalizer once no dependent blocks the owner's deletion.</summary>
    /// <remarks>Kubernetes: pkg/controller/garbagecollector/garbagecollector.go processDeletingDependentsItem</remarks>
    private async Task LetGoAsync(NodeState node, ApiResource resource, KubeObject live, CancellationToken cancellation)
    {
        IReadOnlyList<string> blocking = collector.Blocking(node.Identity.Uid);
        if (blocking.Count == 0)
        {
            // An owner that outlives this finalizer looks alive again, and would keep the dependents that do not block. One that goes
            // would turn their deletion into one in the background, which matters only to those that are owners too.
            bool stays = live.Metadata.Items("finalizers").Count() > 1 || live.Metadata.Long("deletionGracePeriodSeconds") > 0;
            IEnumerable<string> dependents = node.Dependents.Select(static d => d.Uid);
            await JudgeDependentsAsync(dependents.Where(uid => stays || collector.Node(uid) is { Dependents.Count: > 0 }), cancellation);
            await RemoveFinalizerAsync(client, resource.Resource, live, OwnerGraph.ForegroundFinalizer, cancellation);
            return;
        }

        collector.EnqueueDelete(blocking.Where(uid => collector.Node(uid) is { IsDeletingDependents: false }));
    }

    private async Task JudgeDependentsAsync(IEnumerable<string> uids, CancellationToken cancellation)
    {
        foreach (string uid in uids)
        {
            // A dependent that broke a cycle has released this owner. Upstream then keeps it for as long as the owner stays.
            if (collector.Node(uid) is not { IsBeingDeleted: false } dependent || MayBeInCycle(dependent))
            {
                continue;
            }

            try
            {
                await ReconcileAsync(uid, cancellation);
            }
            catch (StatusException)
            {
                collector.EnqueueDelete([uid]); // it must not block its owner; the queue reports and retries the failure
            }
        }
    }

    private async Task JudgeAsync(NodeState node, ApiResource resource, KubeObject live, CancellationToken cancellation)
    {
        OwnerReference[] owners = [.. Owners.Of(live)];

        // A cluster-scoped object cannot have a namespaced owner. As in upstream, it is left alone.
        if (owners.Length == 0 || (!resource.Namespaced && owners.Any(r => resources.Find(r) is { Namespaced: true })))
        {
            return;
        }

        // Upstream's client refuses an owner's name that is no valid path segment, so its collector keeps the object.
        if (owners.Any(static r => Names.IsPathSegment(r.Name).Count > 0))
        {
            return;
        }

        Dictionary<string, OwnerState> states = new(StringComparer.Ordinal);
        foreach (OwnerReference r in owners)
        {
            states[r.Uid] = await StateOfAsync(r, live.Namespace, cancellation);
        }

        if (states.ContainsValue(OwnerState.Solid))
        {
            if (states.Values.Any(s => s != OwnerState.Solid))
            {
                await RemoveOwnersAsync(client, resource.Resource, live,
                    states.Where(s => s.Value != OwnerState.Solid).Select(s => s.Key).ToHashSet(), cancellation);
            }

            return;
        }

        if (states.ContainsValue(OwnerState.WaitsForDependents) && node.Dependents.Count > 0)
        {
            // An ownership cycle in foreground deletion would deadlock: break it by clearing this object's blockOwnerDeletion.
            if (MayBeInCycle(node))
            {
                await UnblockAsync(resource.Resource, live, cancellation);
            }

            await DeleteAsync(resource.Resource, live, "Foreground", cancellation);
            return;
        }

        string[] finalizers = [.. live.Metadata.Items("finalizers").Select(f => f.GetString() ?? "")];
        string policy = finalizers.Contains(OwnerGraph.OrphanFinalizer) ? "Orphan"
            : finalizers.Contains(OwnerGraph.ForegroundFinalizer) ? "Foreground" : "Background";
        await DeleteAsync(resource.Resource, live, policy, cancellation);
    }

    private bool MayBeInCycle(NodeState node) => node.Dependents.Any(d => collector.Node(d.Uid) is { IsDeletingDependents: true });

    private async Task<OwnerState> StateOfAsync(OwnerReference r, string ns, CancellationToken cancellation)
    {
        // An owner that cannot be read may be alive, unless the watch has reported its deletion.
        bool wasDeleted = collector.Node(r.Uid) is { WasDeleted: true } node && node.Identity.ApiVersion == r.ApiVersion;
        if (resources.Find(r) is not { } resource)
        {
            if (wasDeleted)
            {
                return OwnerState.Dangling;
            }

            throw new StatusException(Status.InternalError($"no matches for kind \"{r.Kind}\" in version \"{r.ApiVersion}\""));
        }

        KubeObject owner;
        try
        {
            owner = await client.GetAsync(resource.Resource, new ObjectKey(resource.Namespaced ? ns : "", r.Name), cancellation);
        }
        catch (StatusException e) when (e.IsNotFound && (wasDeleted || e.Status.Name == r.Name))
        {
            // A 404 that does not name the object means that the version is no longer served.
            return OwnerState.Dangling;
        }

        if (owner.Uid != r.Uid)
        {
            return OwnerState.Dangling;
        }

        return owner.IsDeleting && owner.Metadata.Items("finalizers").Any(f => f.GetString() == OwnerGraph.ForegroundFinalizer)
            ? OwnerState.WaitsForDependents : OwnerState.Solid;
    }

    private async Task DeleteAsync(GroupVersionResource resource, KubeObject live, string policy, CancellationToken cancellation)
    {
        try
        {
            await client.DeleteAsync(resource, live.Key, new DeleteOptions
            {
                PropagationPolicy = policy, PreconditionUid = live.Uid, PreconditionResourceVersion = live.ResourceVersion,
            }, cancellation);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            // The object was already deleted.
        }
    }

    private Task UnblockAsync(GroupVersionResource resource, KubeObject live, CancellationToken cancellation)
    {
        JsonArray owners = [];
        foreach (JsonNode? r in live.Metadata.Get("ownerReferences").Node() as JsonArray ?? [])
        {
            JsonNode copy = r!.DeepClone(); // validation guarantees that entries are objects
            copy["blockOwnerDeletion"] = false;
            owners.Add(copy);
        }

        return PatchAsync(client, resource, live, "ownerReferences", owners, cancellation);
    }

    internal static Task RemoveOwnersAsync(
        KubeClient client, GroupVersionResource resource, KubeObject live, IReadOnlyCollection<string> uids, CancellationToken cancellation)
    {
        JsonArray left = [.. live.Metadata.Items("ownerReferences").Where(r => !uids.Contains(r.Text("uid"))).Select(r => r.Node())];
        return PatchAsync(client, resource, live, "ownerReferences", left, cancellation);
    }

    internal static Task RemoveFinalizerAsync(
        KubeClient client, GroupVersionResource resource, KubeObject live, string finalizer, CancellationToken cancellation)
    {
        JsonArray left = [.. live.Metadata.Items("finalizers").Where(f => f.GetString() != finalizer).Select(f => f.Node())];
        return PatchAsync(client, resource, live, "finalizers", left, cancellation);
    }

    // The patch replaces the whole list, so it has a resourceVersion precondition: a concurrent change causes a conflict and a retry.
    private static async Task PatchAsync(
        KubeClient client, GroupVersionResource resource, KubeObject live, string field, JsonArray value, CancellationToken cancellation)
    {
        JsonObject patch = new()
        {
            ["metadata"] = new JsonObject { ["uid"] = live.Uid, ["resourceVersion"] = live.ResourceVersion, [field] = value },
        };
        try
        {
            await client.PatchAsync(resource, live.Key, PatchKind.Merge, patch, cancellation);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            // The object was already deleted.
        }
    }
}
