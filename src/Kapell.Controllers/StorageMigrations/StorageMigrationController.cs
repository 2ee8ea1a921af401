using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Controllers.StorageMigrations;

/// <summary>
/// Rewrites every object of a resource unchanged, so that it is stored in the current storage version and with the current encryption key.
/// Old versions of a custom resource can then be removed from its CRD.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/storageversionmigrator</remarks>
internal sealed class StorageMigrationController : IReconciler<ObjectKey>
{
    private const string Reason = "StorageVersionMigration";
    private const int PageSize = 500;
    private const int FaultsNamed = 3;

    // How long to wait for an unknown resource: a CRD that was just created may not be served yet.
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(1);
    private static readonly GroupVersionResource Migrations = new("storagemigration.k8s.io", "v1beta1", "storageversionmigrations");
    private readonly KubeClient _client;
    private readonly Informer _migrations;
    private readonly TimeProvider _time;
    private readonly StoredVersions _versions;

    private StorageMigrationController(ControllerContext context, KubeClient client, WorkQueue<ObjectKey> queue)
    {
        _client = client;
        _time = context.Time;
        _versions = new StoredVersions(client);
        _migrations = context.Informers.For(Migrations);
        _migrations.AddHandler(InformerHandler.ForAll(m => queue.Add(m.Key)));
    }

    public string Name => "storage-version-migrator-controller";

    public static IController Create(ControllerContext context)
    {
        KubeClient client = context.ClientFor("storage-version-migrator-controller");
        return new OptionalController(client, $"/apis/{Migrations.Group}/{Migrations.Version}", context.Time,
            context.LogFor("storage-version-migrator-controller"), () =>
        {
            WorkQueue<ObjectKey> queue = context.Queue();
            StorageMigrationController c = new(context, client, queue);
            return new QueueController<ObjectKey>(c, queue, 1, [c._migrations], context.LogFor(c.Name));
        });
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (_migrations.Get(key) is not { IsDeleting: false } migration || IsOver(migration))
        {
            return ReconcileResult.Done;
        }

        // Check the live object, because the cache may not show our own final status yet.
        if (IsOver(await _client.GetAsync(Migrations, key, cancellation)))
        {
            return ReconcileResult.Done;
        }

        JsonElement wanted = migration.Spec.Get("resource");
        if (await FindAsync(wanted.Text("group"), wanted.Text("resource"), cancellation) is not { } resource)
        {
            if (_time.GetUtcNow() - migration.Created() < Patience)
            {
                return ReconcileResult.After(TimeSpan.FromSeconds(5));
            }

            await SayAsync(key, "Failed", "Failed", "resource not found", "", cancellation);
            return ReconcileResult.Done;
        }

        KubeObject? definition = await _versions.DefinitionAsync(resource, cancellation);
        (List<StoredState> all, string version) = await ListAsync(resource, cancellation);
        await SayAsync(key, "Running", "InProgress", "", version, cancellation);
        List<string> faults = [];
        foreach (StoredState one in all)
        {
            await RewriteAsync(resource, one, faults, cancellation);
        }

        if (faults.Count > 0)
        {
            string named = string.Join("; ", faults.Take(FaultsNamed));
            await SayAsync(key, "Failed", "Failed", $"{CountedNoun.Of(faults.Count, "object")} could not be written again: {named}", "",
                cancellation);
            return ReconcileResult.Done;
        }

        if (definition is not null)
        {
            await _versions.KeepOnlyPresentAsync(definition, cancellation);
        }

        await SayAsync(key, "Succeeded", "Succeeded", "", "", cancellation);
        return ReconcileResult.Done;
    }

    private static bool IsOver(KubeObject migration) =>
        migration.Status.Items("conditions").Any(static c => c.Text("type") is "Succeeded" or "Failed" && c.Text("status") == "True");

    /// <summary>Finds the resource in its group's preferred version, or else in another version that serves it.</summary>
    private async Task<GroupVersionResource?> FindAsync(string group, string resource, CancellationToken cancellation)
    {
        try
        {
            List<string> versions = ["v1"];
            if (group.Length > 0)
            {
                JsonElement served = (await _client.GetPathAsync("/apis/" + Uri.EscapeDataString(group), cancellation)).Root;
                versions = [served.Get("preferredVersion").Text("version"),
                    .. served.Items("versions").Select(static v => v.Text("version"))];
            }

            foreach (string version in versions.Distinct())
            {
                KubeObject list = await _client.GetPathAsync(group.Length == 0 ? "/api/v1" : $"/apis/{group}/{version}", cancellation);
                if (list.Root.Items("resources")
                    .Any(r => r.Text("name") == resource && r.Items("verbs").Any(static v => v.GetString() == "patch")))
                {
                    return new GroupVersionResource(group, version, resource);
                }
            }
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            // The API group is not served.
        }

        return null;
    }

    /// <summary>Lists all objects before any is rewritten, because a continue token would expire during the writes.</summary>
    private async Task<(List<StoredState> All, string ResourceVersion)> ListAsync(GroupVersionResource resource,
        CancellationToken cancellation)
    {
        List<StoredState> all = [];
        KubeList page;
        string next = "";
        do
        {
            page = await _client.ListPageAsync(resource, "", new ListOptions { MetadataOnly = true, Limit = PageSize, Continue = next },
                cancellation);
            all.AddRange(page.Items.Select(static o => new StoredState(o.Key, o.Uid, o.ResourceVersion)));
            next = page.Continue;
        }
        while (next.Length > 0);
        return (all, page.ResourceVersion);
    }

    /// <summary>
    /// Rewrites one object with UID and resourceVersion preconditions. An object that changed since the list has been rewritten already.
    /// </summary>
    private async Task RewriteAsync(GroupVersionResource resource, StoredState one, List<string> faults, CancellationToken cancellation)
    {
        JsonObject same = new() { ["metadata"] = new JsonObject { ["uid"] = one.Uid, ["resourceVersion"] = one.ResourceVersion } };
        try
        {
            await _client.PatchAsync(resource, one.Key, PatchKind.Merge, same, new RequestOptions { FieldManager = Name }, cancellation);
        }
        catch (StatusException e) when (e.IsNotFound || e.IsConflict)
        {
            // The object was deleted, or another client has rewritten it.
        }
        catch (StatusException e) when (e.Code is >= 400 and < 500 and not 429)
        {
            faults.Add($"{one.Key}: {e.Message}");
        }
    }

    private async Task SayAsync(ObjectKey key, string state, string reason, string message, string resourceVersion,
        CancellationToken cancellation)
    {
        JsonObject json = (await _client.GetAsync(Migrations, key, cancellation)).ToNode();
        JsonObject status = json.ObjectOrNew("status");
        if (resourceVersion.Length > 0 && !status.ContainsKey("resourceVersion"))
        {
            status["resourceVersion"] = resourceVersion;
        }

        if (state != "Running")
        {
            Conditions.Set(status, "Running", "False", Reason + reason, "", _time.GetUtcNow(), withUpdateTime: false);
        }

        Conditions.Set(status, state, "True", Reason + reason, message, _time.GetUtcNow(), withUpdateTime: false);
        await _client.UpdateStatusAsync(Migrations, key, json, cancellation);
    }

    private readonly record struct StoredState(ObjectKey Key, string Uid, string ResourceVersion);
}
