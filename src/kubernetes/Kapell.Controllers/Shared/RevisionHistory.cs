using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Machinery;

namespace Kapell.Controllers.Shared;

/// <summary>A workload's update revision, its collision count, and all its revisions including the update revision.</summary>
internal sealed record RevisionState(KubeObject Update, long Collisions, IReadOnlyList<KubeObject> All);

/// <summary>
/// Stores a workload's template history as ControllerRevisions. Each holds a patch that restores its template, which <c>kubectl rollout
/// undo</c> applies.
/// </summary>
/// <remarks>
/// Kubernetes: pkg/controller/history, pkg/controller/daemon/update.go, pkg/controller/statefulset/stateful_set_control.go
/// </remarks>
/// <param name="hashLabel">The label that holds a revision's hash.</param>
internal sealed class RevisionHistory(KubeClient client, GroupVersionResource ownerResource, Informer revisions, string hashLabel)
{
    private const int PrefixMax = 223;
    private readonly Claims _claims = new(client, ownerResource, Resources.ControllerRevisions, revisions);

    public static string HashOf(KubeObject revision, string hashLabel) => revision.Labels.GetValueOrDefault(hashLabel, revision.Name);

    public static long Number(KubeObject revision) => revision.Root.Long("revision");

    /// <summary>Returns the pod template stored in a revision.</summary>
    public static JsonObject Template(KubeObject revision)
    {
        JsonObject template = revision.Root.Get("data", "spec", "template").Object();
        template.Remove("$patch");
        return template;
    }

    /// <summary>Builds a revision's data: a strategic merge patch that replaces the template, in canonical form.</summary>
    public static JsonNode Patch(JsonElement template)
    {
        JsonObject replace = template.Object();
        replace["$patch"] = "replace";
        // Canonical returns null only for null.
        return Documents.Canonical(new JsonObject { ["spec"] = new JsonObject { ["template"] = replace } })!;
    }

    public static bool Matches(KubeObject revision, JsonNode patch) =>
        JsonNode.DeepEquals(Documents.Canonical(revision.Root.Get("data").Node()), patch);

    /// <summary>
    /// Finds or creates the revision of the current template. After a rollback, the reused revision gets the highest number.
    /// </summary>
    public async Task<RevisionState> SyncAsync(KubeObject owner, LabelMatch selector, CancellationToken cancellation)
    {
        List<KubeObject> all = await _claims.ClaimAsync(owner, selector, _ => true, cancellation);
        all = [.. all.OrderBy(Number).ThenBy(r => r.Created()).ThenBy(r => r.Name, StringComparer.Ordinal)];
        JsonNode patch = Patch(owner.Spec.Get("template"));
        long collisions = owner.Status.Long("collisionCount");
        KubeObject? same = all.FindLast(r => Matches(r, patch));
        long next = all.Where(r => r != same).Select(Number).DefaultIfEmpty(0).Max() + 1;
        if (same is not null)
        {
            KubeObject kept = Number(same) >= next ? same : await RenumberAsync(same, next, cancellation);
            return new RevisionState(kept, collisions, [.. all.Where(r => r != same), kept]);
        }

        (KubeObject made, collisions) = await CreateAsync(owner, patch, next, collisions, cancellation);
        return new RevisionState(made, collisions, [.. all, made]);
    }

    /// <summary>Deletes as many unused revisions, oldest first, as the history exceeds revisionHistoryLimit.</summary>
    /// <param name="length">The number of revisions that count against the limit.</param>
    public async Task TruncateAsync(KubeObject owner, IEnumerable<KubeObject> unused, int length, CancellationToken cancellation)
    {
        long limit = owner.Spec.Long("revisionHistoryLimit", 10);
        if (limit < 0)
        {
            return; // a StatefulSet's negative limit keeps every revision
        }

        foreach (KubeObject revision in unused.OrderBy(Number).Take((int)Math.Max(0, length - limit)))
        {
            try
            {
                await client.DeleteAsync(Resources.ControllerRevisions, revision.Key, new DeleteOptions { PreconditionUid = revision.Uid },
                    cancellation);
            }
            catch (StatusException e) when (e.IsNotFound || e.IsConflict)
            {
                // The revision was already deleted or recreated.
            }
        }
    }

    private async Task<KubeObject> RenumberAsync(KubeObject revision, long number, CancellationToken cancellation)
    {
        JsonObject json = revision.ToNode();
        json["revision"] = number;
        return await client.UpdateAsync(Resources.ControllerRevisions, revision.Key, json, cancellation);
    }

    private async Task<(KubeObject Revision, long Collisions)> CreateAsync(
        KubeObject owner, JsonNode patch, long number, long collisions, CancellationToken cancellation)
    {
        while (true)
        {
            string hash = TemplateHash.Of(patch, collisions > 0 ? collisions : null);
            JsonObject document = Make(owner, patch, number, hash, hashLabel);
            try
            {
                return (await client.CreateAsync(Resources.ControllerRevisions, owner.Namespace, document, cancellation), collisions);
            }
            catch (StatusException e) when (e.IsAlreadyExists)
            {
                // Either the cache does not show our own revision yet, or the hash collided and the next name is tried.
                KubeObject there = await client.GetAsync(Resources.ControllerRevisions,
                    new ObjectKey(owner.Namespace, NameOf(owner, hash)), cancellation);
                if (Matches(there, patch))
                {
                    return (there, collisions);
                }

                collisions++;
            }
        }
    }

    private static string NameOf(KubeObject owner, string hash) => $"{owner.Name[..Math.Min(owner.Name.Length, PrefixMax)]}-{hash}";

    private static JsonObject Make(KubeObject owner, JsonNode patch, long number, string hash, string hashLabel)
    {
        JsonObject labels = owner.Spec.Get("template", "metadata", "labels").Object();
        labels[hashLabel] = hash;
        JsonObject metadata = new()
        {
            ["name"] = NameOf(owner, hash), ["namespace"] = owner.Namespace, ["labels"] = labels,
            ["ownerReferences"] = new JsonArray(Owners.ControllerReference(owner)),
        };
        if (owner.Annotations.Count > 0)
        {
            metadata["annotations"] = Documents.Map(owner.Annotations);
        }

        return new JsonObject
        {
            ["apiVersion"] = "apps/v1", ["kind"] = "ControllerRevision", ["metadata"] = metadata, ["data"] = patch.DeepClone(),
            ["revision"] = number,
        };
    }
}
