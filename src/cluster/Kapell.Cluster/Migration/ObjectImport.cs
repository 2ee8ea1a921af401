using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Restoring;
using Kapell.Machinery;

namespace Kapell.Cluster.Migration;

/// <summary>Creates the moving objects in the target. Each step is idempotent, and runs only if the one before had no failure.</summary>
/// <param name="existing">See <see cref="MigrationRecord.Existing"/>.</param>
internal sealed class ObjectImport(
    KubeClient target, MigrationPlan plan, MovedObject moved, IReadOnlySet<string> existing, Polling polling, Action<string> say)
{
    /// <summary>The resources that others need, in the order of their creation. A StatefulSet would create a missing claim empty.</summary>
    private static readonly string[] First = ["customresourcedefinitions", "priorityclasses", "storageclasses", "serviceaccounts",
        "persistentvolumes", "persistentvolumeclaims", "services"];

    /// <summary>The resources that come last, because they would refuse other objects while no pod runs.</summary>
    private static readonly string[] Guards = ["limitranges", "resourcequotas", "apiservices", "validatingadmissionpolicybindings",
        "mutatingadmissionpolicybindings", "mutatingwebhookconfigurations", "validatingwebhookconfigurations"];

    private readonly Dictionary<string, BackupObject> _byUid = plan.Moving.DistinctBy(o => o.Value.Uid).ToDictionary(o => o.Value.Uid);

    /// <summary>True for the objects that every cluster creates by itself. They get the source's labels and fields in addition.</summary>
    public static bool IsMerged(BackupObject item) =>
        item is { Resource.BuiltIn: "namespaces" } or { Resource.BuiltIn: "serviceaccounts", Value.Name: "default" };

    public Task CreateNamespacesAsync(CancellationToken stopping) => EachAsync(Of("namespaces"), CreateAsync, stopping);

    /// <summary>Creates all but the guards, and compares them with their originals.</summary>
    public async Task CreateContentAsync(CancellationToken stopping)
    {
        BackupObject[] content = [.. plan.Moving.Where(static item => !Guards.Contains(item.Resource.BuiltIn))];
        await EachAsync(First.SelectMany(Of), CreateAsync, stopping);
        foreach (GroupVersionResource custom in Of("").Select(static item => item.Resource.Id).Distinct())
        {
            await polling.UntilAsync($"{custom.GroupResource} are not served", "see their CustomResourceDefinition's status", async () =>
            {
                await target.ListPageAsync(custom, "", new ListOptions { Limit = 1 }, stopping);
                return null;
            }, stopping);
        }

        await EachAsync(content.Where(static item => !First.Contains(item.Resource.BuiltIn)), CreateAsync, stopping);
        await EachAsync(content, CompleteAsync, stopping);
    }

    public async Task CreateGuardsAsync(CancellationToken stopping)
    {
        foreach (string resource in Guards)
        {
            await EachAsync(Of(resource), CreateAsync, stopping);
            await EachAsync(Of(resource), CompleteAsync, stopping);
        }
    }

    private IEnumerable<BackupObject> Of(string resource) => plan.Moving.Where(item => item.Resource.BuiltIn == resource);

    private Task<KubeObject?> FindAsync(BackupObject item, CancellationToken stopping) =>
        BackupObjects.FindAsync(target, item.Resource.Id, item.Value.Key, stopping);

    private async Task EachAsync(IEnumerable<BackupObject> items, Func<BackupObject, CancellationToken, Task> step,
        CancellationToken stopping)
    {
        int failures = 0;
        foreach (BackupObject item in items.Where(item => !existing.Contains(MigrationPlan.PathOf(item))))
        {
            try
            {
                await step(item, stopping);
            }
            catch (Exception e) when (e is StatusException or InvalidDataException)
            {
                failures++;
                say($"{MigrationPlan.PathOf(item)} failed: {e.Message}");
            }
        }

        if (failures > 0)
        {
            throw new UpException($"{CountedNoun.Of(failures, "object")} could not be moved, so no pod was started",
                "mend what the lines above name, or name the objects with --skip, and run the command again; --undo goes back");
        }
    }

    private async Task CreateAsync(BackupObject item, CancellationToken stopping)
    {
        // A Service that exists would be refused for its address, and not for its name.
        if (!IsMerged(item) && await FindAsync(item, stopping) is not null)
        {
            return;
        }

        try
        {
            await target.CreateAsync(item.Resource.Id, item.Value.Namespace, moved.Of(item), stopping);
        }
        catch (StatusException e) when (e.IsAlreadyExists && IsMerged(item))
        {
            await target.MergeAsync(item.Resource.Id, item.Value.Key, moved.Of(item), stopping);
        }
    }

    /// <summary>Compares an object, and gives it what a creation cannot: its owners, status and field managers.</summary>
    private async Task CompleteAsync(BackupObject item, CancellationToken stopping)
    {
        (GroupVersionResource resource, KubeObject saved) = (item.Resource.Id, item.Value);
        KubeObject live = await target.GetAsync(resource, saved.Key, stopping);
        if (moved.Difference(item, live) is { } field)
        {
            throw new InvalidDataException($"{field} differs from the old cluster's");
        }

        if (await OwnersAsync(item, stopping) is { Count: > 0 } owners)
        {
            await PatchMetadataAsync(item, "ownerReferences", owners, stopping);
        }

        // An operator reads from the status what has run already. Without a status subresource, the creation has stored it.
        if (!item.Resource.IsBuiltIn && saved.Root.Has("status") && !saved.ToNode()["status"].SameAs(live.ToNode()["status"]))
        {
            await PatchStatusAsync(item, live, stopping);
        }

        // Without its former field managers, the next server-side apply would conflict with this command.
        if (saved.Metadata.Items("managedFields").Any() && !IsMerged(item))
        {
            await PatchMetadataAsync(item, "managedFields", saved.ToNode()["metadata"]!["managedFields"]!.DeepClone(), stopping);
        }

        if (item.Resource.BuiltIn == "jobs")
        {
            await CompleteJobAsync(item, live, stopping);
        }
        else if (item.Resource.BuiltIn == "persistentvolumeclaims" && saved.Status.Text("phase") == "Bound")
        {
            await polling.UntilAsync($"the claim {saved.Key} is not bound", $"kapell why -n {saved.Namespace} pvc/{saved.Name}",
                async () => (await FindAsync(item, stopping))?.Status.Text("phase") == "Bound" ? null : "", stopping);
        }
    }

    // This comes last for a Job, because ttlSecondsAfterFinished may delete a finished one at once.
    private async Task CompleteJobAsync(BackupObject job, KubeObject live, CancellationToken stopping)
    {
        if (!ObjectRestore.IsFinished(job.Value))
        {
            say($"{MigrationPlan.PathOf(job)} had not finished, and is suspended; spec.suspend: false runs it from its beginning");
        }
        else if (!ObjectRestore.IsFinished(live))
        {
            await PatchStatusAsync(job, live, stopping);
        }
    }

    private async Task<JsonArray> OwnersAsync(BackupObject item, CancellationToken stopping)
    {
        JsonArray references = [];
        foreach (JsonElement owner in item.Owners)
        {
            if (_byUid.TryGetValue(owner.Text("uid"), out BackupObject? saved) && await FindAsync(saved, stopping) is { } found)
            {
                JsonObject reference = KubeObject.From(owner).ToNode();
                reference["uid"] = found.Uid;
                references.Add((JsonNode)reference);
            }
            else
            {
                say($"{MigrationPlan.PathOf(item)} is no longer owned by {owner.Text("kind")} {owner.Text("name")}");
            }
        }

        return references;
    }

    private Task<KubeObject> PatchMetadataAsync(BackupObject item, string field, JsonNode value, CancellationToken stopping) =>
        target.MergeAsync(item.Resource.Id, item.Value.Key, new JsonObject { ["metadata"] = new JsonObject { [field] = value } }, stopping);

    private Task<KubeObject> PatchStatusAsync(BackupObject item, KubeObject live, CancellationToken stopping)
    {
        // Generations begin anew, and an operator would take a higher observed one for proof that it has seen the next changes.
        JsonNode status = item.Value.ToNode()["status"]!.DeepClone();
        foreach (JsonNode part in status.Items("conditions").Append(status).Where(static p => p.Long("observedGeneration") > 0))
        {
            part["observedGeneration"] = part.Long("observedGeneration") == item.Value.Generation ? live.Generation : 0;
        }

        return target.PatchAsync(item.Resource.Id, item.Value.Key, PatchKind.Merge, new JsonObject { ["status"] = status },
            RequestOptions.For("status"), stopping);
    }
}
