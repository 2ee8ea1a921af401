using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Client.Operators;

/// <summary>The writes that operators need: server-side apply, status, finalizers and deletion. All are idempotent.</summary>
public static class OperatorCalls
{
    /// <summary>
    /// Creates or updates an object by server-side apply. The manager takes over all fields that the object names, and loses those that it
    /// named before and no longer does. Unknown fields are refused.
    /// </summary>
    /// <param name="desired">The wanted fields, with <c>apiVersion</c>, <c>kind</c> and the name and namespace in <c>metadata</c>.</param>
    /// <param name="fieldManager">The writer's name, the same in every call.</param>
    /// <exception cref="ArgumentException">The object has no name.</exception>
    public static Task<KubeObject> ApplyAsync(this KubeClient client, GroupVersionResource resource, JsonObject desired,
        string fieldManager, CancellationToken cancellation = default)
    {
        ArgumentNullException.ThrowIfNull(client);
        ArgumentNullException.ThrowIfNull(desired);
        string name = (string?)desired["metadata"]?["name"]
            ?? throw new ArgumentException("server-side apply needs metadata.name", nameof(desired));
        return client.PatchAsync(resource, new ObjectKey((string?)desired["metadata"]!["namespace"] ?? "", name), PatchKind.Apply, desired,
            Forced(fieldManager), cancellation);
    }

    /// <summary>
    /// Writes an object's status by server-side apply. A custom resource needs <c>subresources: {status: {}}</c> in its definition.
    /// </summary>
    /// <param name="of">The object as it was read. The write is refused if another object has taken its name since.</param>
    /// <param name="status">All fields of the status that this manager sets.</param>
    /// <param name="fieldManager">The writer's name, the same in every call.</param>
    public static Task<KubeObject> ApplyStatusAsync(this KubeClient client, GroupVersionResource resource, KubeObject of, JsonObject status,
        string fieldManager, CancellationToken cancellation = default)
    {
        ArgumentNullException.ThrowIfNull(client);
        ArgumentNullException.ThrowIfNull(of);
        ArgumentNullException.ThrowIfNull(status);
        JsonObject body = new()
        {
            ["apiVersion"] = resource.ApiVersion, ["kind"] = of.Kind,
            ["metadata"] = new JsonObject { ["name"] = of.Name, ["uid"] = of.Uid }, ["status"] = status.DeepClone(),
        };
        return client.PatchAsync(resource, of.Key, PatchKind.Apply, body, Forced(fieldManager) with { Subresource = "status" },
            cancellation);
    }

    /// <summary>True if the object has this finalizer.</summary>
    public static bool HasFinalizer(this KubeObject of, string finalizer)
    {
        ArgumentNullException.ThrowIfNull(of);
        return FinalizersOf(of).Contains(finalizer);
    }

    /// <summary>Adds a finalizer, which keeps a deleted object until it is removed again. Returns the object with it.</summary>
    /// <exception cref="StatusException">A conflict, if the object has changed since it was read.</exception>
    public static Task<KubeObject> AddFinalizerAsync(this KubeClient client, GroupVersionResource resource, KubeObject of, string finalizer,
        CancellationToken cancellation = default) => of.HasFinalizer(finalizer) ? Task.FromResult(of)
        : SetFinalizersAsync(client, resource, of, FinalizersOf(of).Append(finalizer), cancellation);

    /// <summary>Removes a finalizer. A deleted object disappears with its last one.</summary>
    /// <exception cref="StatusException">A conflict, if the object has changed since it was read.</exception>
    public static Task RemoveFinalizerAsync(this KubeClient client, GroupVersionResource resource, KubeObject of, string finalizer,
        CancellationToken cancellation = default) => !of.HasFinalizer(finalizer) ? Task.CompletedTask
        : SetFinalizersAsync(client, resource, of, FinalizersOf(of).Where(f => f != finalizer), cancellation);

    /// <summary>Deletes an object. Returns false, instead of throwing, if it does not exist.</summary>
    public static async Task<bool> DeleteIfExistsAsync(this KubeClient client, GroupVersionResource resource, ObjectKey key,
        CancellationToken cancellation = default)
    {
        ArgumentNullException.ThrowIfNull(client);
        try
        {
            await client.DeleteAsync(resource, key, DeleteOptions.None, cancellation).OffContext();
            return true;
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return false;
        }
    }

    private static RequestOptions Forced(string fieldManager)
    {
        ArgumentNullException.ThrowIfNull(fieldManager);
        return new() { FieldManager = fieldManager, Force = true, FieldValidation = "Strict" };
    }

    private static IEnumerable<string> FinalizersOf(KubeObject of) => of.Metadata.Items("finalizers").Select(static f => f.ToString());

    // A merge patch replaces the whole list. The resourceVersion precondition protects finalizers that were added concurrently.
    private static Task<KubeObject> SetFinalizersAsync(KubeClient client, GroupVersionResource resource, KubeObject of,
        IEnumerable<string> finalizers, CancellationToken cancellation)
    {
        ArgumentNullException.ThrowIfNull(client);
        JsonObject metadata = new()
        {
            ["resourceVersion"] = of.ResourceVersion, ["finalizers"] = new JsonArray([.. finalizers.Select(static f => (JsonNode)f)]),
        };
        return client.PatchAsync(resource, of.Key, PatchKind.Merge, new JsonObject { ["metadata"] = metadata }, cancellation);
    }
}
