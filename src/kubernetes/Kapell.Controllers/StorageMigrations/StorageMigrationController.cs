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
    private const string ControllerName = "storage-version-migrator-controller";
    private const string Reason = "StorageVersionMigration";
    private const int PageSize = 500;
    private const int FaultsNamed = 3;

    // How long to wait for an unknown resource: a CRD that was just created may not be served yet.
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(1);

    // The pauses between the passes over objects whose rewrite the server answered with 429 or 5xx.
    private static readonly int[] RetrySeconds = [1, 2, 4, 8, 16];
    private readonly GroupVersionResource _resource;
    private readonly KubeClient _client;
    private readonly Informer _migrations;
    private readonly TimeProvider _time;
    private readonly StoredVersions _versions;

    private StorageMigrationController(ControllerContext context, GroupVersionResource resource, KubeClient client,
        WorkQueue<ObjectKey> queue)
    {
        _resource = resource;
        _client = client;
        _time = context.Time;
        _versions = new StoredVersions(client);
        _migrations = context.Informers.For(resource);
        _migrations.AddHandler(new InformerHandler
        {
            OnAdded = m => queue.Add(m.Key),
            OnUpdated = (old, m) =>
            {
                // The spec is immutable, and the controller's own status updates must not cut its back-off short.
                if (IsOver(old))
                {
                    queue.Add(m.Key);
                }
            },
        });
    }

    public string Name => ControllerName;

    public static IController Create(ControllerContext context)
    {
        KubeClient client = context.ClientFor(ControllerName);
        GroupVersionResource[] versions =
            [Resources.StorageVersionMigrations, Resources.StorageVersionMigrations with { Version = "v1beta1" }];
        return new OptionalController(client, versions, context.Time, context.LogFor(ControllerName), resource =>
        {
            WorkQueue<ObjectKey> queue = context.Queue();
            StorageMigrationController c = new(context, resource, client, queue);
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
        if (IsOver(await _client.GetAsync(_resource, key, cancellation)))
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
        List<StoredState> all;
        string version;
        try
        {
            (all, version) = await ListAsync(resource, cancellation);
        }
        catch (StatusException e)
        {
            await SayAsync(key, "Running", "InProgress", "the objects cannot be listed, trying again: " + e.Message, "", cancellation);
            throw;
        }

        await SayAsync(key, "Running", "InProgress", "", version, cancellation);
        List<string> faults = await RewriteAllAsync(key, resource, all, cancellation);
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

    /// <summary>Rewrites all objects and reports the progress. An object that fails does not hold up the others.</summary>
    /// <returns>A message for each object that could not be rewritten.</returns>
    private async Task<List<string>> RewriteAllAsync(ObjectKey migration, GroupVersionResource resource, List<StoredState> all,
        CancellationToken cancellation)
    {
        List<string> faults = [];
        List<StoredState> left = all;
        int done = 0;
        for (int pass = 0; left.Count > 0; pass++)
        {
            if (pass > 0)
            {
                await _time.DelayAsync(TimeSpan.FromSeconds(RetrySeconds[pass - 1]), cancellation);
            }

            List<StoredState> again = [];
            foreach (StoredState one in left)
            {
                StatusException? failure = await RewriteAsync(resource, one, cancellation);
                if (failure is { Code: 429 or >= 500 } && pass < RetrySeconds.Length)
                {
                    again.Add(one);
                }
                else if (failure is not null)
                {
                    faults.Add($"{one.Key}: {failure.Message}");
                }
                else if (++done % PageSize == 0)
                {
                    await SayAsync(migration, "Running", "InProgress", $"{done} of {all.Count} objects are migrated", "", cancellation);
                }
            }

            left = again;
        }

        return faults;
    }

    /// <summary>Rewrites one object with UID and resourceVersion preconditions.</summary>
    /// <returns>The server's error; null if the object was rewritten, here or by another client since the list, or is deleted.</returns>
    private async Task<StatusException?> RewriteAsync(GroupVersionResource resource, StoredState one, CancellationToken cancellation)
    {
        JsonObject same = new() { ["metadata"] = new JsonObject { ["uid"] = one.Uid, ["resourceVersion"] = one.ResourceVersion } };
        try
        {
            await _client.PatchAsync(resource, one.Key, PatchKind.Merge, same, new RequestOptions { FieldManager = Name }, cancellation);
            return null;
        }
        catch (StatusException e)
        {
            return e.IsConflict || e.IsGoneOrReplaced ? null : e;
        }
    }

    private async Task SayAsync(ObjectKey key, string state, string reason, string message, string resourceVersion,
        CancellationToken cancellation)
    {
        JsonObject json = (await _client.GetAsync(_resource, key, cancellation)).ToNode();
        JsonObject status = json.ObjectOrNew("status");
        if (resourceVersion.Length > 0 && !status.ContainsKey("resourceVersion"))
        {
            status["resourceVersion"] = resourceVersion;
        }

        if (state != "Running")
        {
            Conditions.Set(status, "Running", "False", Reason + reason, "", _time.GetUtcNow(), withUpdateTime: false);
        }

        Conditions.Replace(status, state, "True", Reason + reason, message, _time.GetUtcNow(), withUpdateTime: false);
        await _client.UpdateStatusAsync(_resource, key, json, cancellation);
    }

    private readonly record struct StoredState(ObjectKey Key, string Uid, string ResourceVersion);
}
