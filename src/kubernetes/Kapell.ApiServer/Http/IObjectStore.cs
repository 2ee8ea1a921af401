using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Machinery;
using Kapell.Machinery.Views;

namespace Kapell.ApiServer.Http;

/// <summary>The UID and resourceVersion that the stored object must have for a write to succeed. Null matches any.</summary>
public sealed record Preconditions(string? Uid = null, string? ResourceVersion = null);

/// <summary>A consistent list of objects and its resourceVersion.</summary>
public sealed record ObjectList(IReadOnlyList<KubeObject> Items, string ResourceVersion);

/// <summary>A watch event's type.</summary>
public enum ObjectEventType
{
    /// <summary>The object was created.</summary>
    Added,

    /// <summary>The object was updated.</summary>
    Modified,

    /// <summary>The object was deleted.</summary>
    Deleted,

    /// <summary>A progress notification without an object; only <see cref="ObjectEvent.ResourceVersion"/> is set.</summary>
    Bookmark,
}

/// <summary>A watch event. For Deleted, <see cref="Object"/> is the last state, with the revision of the deletion.</summary>
public sealed record ObjectEvent(ObjectEventType Type, KubeObject? Object, string ResourceVersion);

/// <summary>
/// Direct access to stored objects, without admission, validation or defaulting. Objects are returned in the stored version, with
/// apiVersion, kind and metadata.resourceVersion set. Failures throw <see cref="StatusException"/> (404, 409, 410, 5xx). Safe for
/// concurrent use.
/// </summary>
public interface IObjectStore
{
    /// <summary>Reads an object consistently; null if it does not exist.</summary>
    Task<KubeObject?> GetAsync(ResourceDefinition resource, ObjectKey key, CancellationToken cancel);

    /// <summary>Lists the objects of one namespace consistently; "" lists all namespaces.</summary>
    Task<ObjectList> ListAsync(ResourceDefinition resource, string ns, CancellationToken cancel);

    /// <summary>A list that may lack the objects whose metadata <paramref name="mayNeed"/> declines, so that they are not loaded.</summary>
    internal Task<ObjectList> ListAsync(ResourceDefinition resource, string ns, Func<KubeObject, bool> mayNeed, CancellationToken cancel) =>
        ListAsync(resource, ns, cancel);

    /// <summary>Creates an object under the name and namespace in its metadata. Sets uid and creationTimestamp if absent.</summary>
    Task<KubeObject> CreateAsync(ResourceDefinition resource, JsonObject obj, CancellationToken cancel);

    /// <summary>
    /// Updates an object by compare-and-swap and retries on conflict, like upstream's GuaranteedUpdate. <paramref name="change"/> gets a
    /// private copy and returns the object to store, or null to write nothing; it may run several times. An unchanged object is not
    /// written.
    /// </summary>
    Task<KubeObject> UpdateAsync(
        ResourceDefinition resource, ObjectKey key, Preconditions? preconditions, Func<JsonObject, JsonObject?> change,
        CancellationToken cancel);

    /// <summary>Deletes an object at once, ignoring grace periods and finalizers, and returns its last state.</summary>
    Task<KubeObject> DeleteAsync(ResourceDefinition resource, ObjectKey key, Preconditions? preconditions, CancellationToken cancel);

    /// <summary>
    /// Streams the changes after <paramref name="resourceVersion"/> in order, until cancelled. Throws 410 if that version is too old or the
    /// reader too slow; the caller must then relist.
    /// </summary>
    IAsyncEnumerable<ObjectEvent> WatchAsync(ResourceDefinition resource, string ns, string resourceVersion, CancellationToken cancel);

    /// <summary>Updates an object as <see cref="UpdateAsync"/> does, without a tree of it.</summary>
    /// <param name="edit">Changes the object through its views. Returns false to store nothing.</param>
    internal Task<KubeObject> EditAsync(ResourceDefinition resource, ObjectKey key, Preconditions? preconditions,
        Func<IndexedObject, bool> edit, CancellationToken cancel) => UpdateAsync(resource, key, preconditions, current =>
        {
            using IndexedObject obj = new(current, resource.Schema);
            return edit(obj) ? obj.Tree : null;
        }, cancel);
}
