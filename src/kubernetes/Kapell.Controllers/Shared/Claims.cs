using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Machinery;

namespace Kapell.Controllers.Shared;

/// <summary>
/// Determines the objects that a controller owns: it adopts matching orphans and releases owned objects that no longer match its selector.
/// Before adopting, it checks with the API server that the owner is not deleted or recreated, because the cache may be stale.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/controller_ref_manager.go</remarks>
internal sealed class Claims(KubeClient client, GroupVersionResource ownerResource, GroupVersionResource childResource, Informer children)
{
    /// <summary>A rule for an owner and a child that must hold besides the selector.</summary>
    public Func<KubeObject, KubeObject, bool> IsMember { get; init; } = static (_, _) => true;

    /// <param name="mayChangeOwner">False for a child that is neither adopted nor released.</param>
    /// <param name="extraFinalizer">A finalizer that is added on adoption and removed on release, or empty.</param>
    /// <exception cref="StatusException">The cached owner is stale, so the sync must not replace the orphans.</exception>
    public async Task<List<KubeObject>> ClaimAsync(KubeObject owner, LabelMatch selector, Func<KubeObject, bool> mayChangeOwner,
        CancellationToken cancellation, string extraFinalizer = "")
    {
        // Orphans are read first, or a child whose adoption reaches the cache between the two reads would be in neither list.
        IReadOnlyList<KubeObject> orphans = children.Store.ByIndex(Owners.ControllerIndexName, "orphan/" + owner.Namespace);
        List<KubeObject> owned = [];
        foreach (KubeObject child in children.Store.ByIndex(Owners.ControllerIndexName, owner.Uid))
        {
            if (child.Namespace != owner.Namespace)
            {
                continue;
            }

            if (selector.Matches(child.Labels) && IsMember(owner, child))
            {
                owned.Add(child);
            }
            else if (!owner.IsDeleting && mayChangeOwner(child))
            {
                await ReleaseAsync(owner, child, extraFinalizer, cancellation);
            }
        }

        if (owner.IsDeleting)
        {
            return owned;
        }

        bool asked = false;
        foreach (KubeObject orphan in orphans)
        {
            if (orphan.IsDeleting || !selector.Matches(orphan.Labels) || !IsMember(owner, orphan) || !mayChangeOwner(orphan)
                || owned.Exists(o => o.Key == orphan.Key))
            {
                continue;
            }

            if (!asked)
            {
                KubeObject fresh = await client.GetAsync(ownerResource, owner.Key, cancellation);
                if (fresh.Uid != owner.Uid || fresh.IsDeleting)
                {
                    throw Retries.Conflict($"{owner.Kind} {owner.Key} cannot adopt {orphan.Name}: it has just been deleted");
                }

                asked = true;
            }

            if (await AdoptAsync(owner, orphan, extraFinalizer, cancellation))
            {
                owned.Add(orphan);
            }
        }

        return owned;
    }

    private async Task<bool> AdoptAsync(KubeObject owner, KubeObject orphan, string extraFinalizer, CancellationToken cancellation)
    {
        JsonObject metadata = new() { ["uid"] = orphan.Uid, ["ownerReferences"] = new JsonArray(Owners.ControllerReference(owner)) };
        if (extraFinalizer.Length > 0)
        {
            metadata["finalizers"] = new JsonArray(extraFinalizer);
        }

        try
        {
            await client.PatchAsync(childResource, orphan.Key, PatchKind.Strategic, new JsonObject { ["metadata"] = metadata },
                cancellation);
            return true;
        }
        catch (StatusException e) when (e.IsGoneOrReplaced || e.Status.Reason == "Invalid")
        {
            // The orphan was deleted, recreated, or adopted by another controller.
            return false;
        }
    }

    private async Task ReleaseAsync(KubeObject owner, KubeObject child, string extraFinalizer, CancellationToken cancellation)
    {
        JsonObject patch = new()
        {
            ["metadata"] = new JsonObject
            {
                ["uid"] = child.Uid, ["ownerReferences"] = new JsonArray(new JsonObject { ["$patch"] = "delete", ["uid"] = owner.Uid }),
            },
        };
        if (extraFinalizer.Length > 0)
        {
            patch.Child("metadata")["$deleteFromPrimitiveList/finalizers"] = new JsonArray(extraFinalizer);
        }

        try
        {
            await client.PatchAsync(childResource, child.Key, PatchKind.Strategic, patch, cancellation);
        }
        catch (StatusException e) when (e.IsGoneOrReplaced || e.Status.Reason == "Invalid")
        {
            // The object was deleted, or another worker has released it.
        }
    }
}
