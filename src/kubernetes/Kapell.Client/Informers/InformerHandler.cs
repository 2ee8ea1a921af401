using Kapell.Machinery;

namespace Kapell.Client.Informers;

/// <summary>
/// Callbacks for changes in an informer's cache. One loop calls all handlers of an informer in sequence, in the server's order for each
/// object. A handler must not block: add a key to a work queue and return.
/// </summary>
public sealed class InformerHandler
{
    /// <summary>Called for an object that is new in the cache, and for each cached object when the handler is added late.</summary>
    public Action<KubeObject>? OnAdded { get; init; }

    /// <summary>Called with the old and the new state of a changed object. Several changes on the server may be seen as one.</summary>
    public Action<KubeObject, KubeObject>? OnUpdated { get; init; }

    /// <summary>
    /// Called with the last known state of a deleted object. After a gap in the watch that is the cached state, and an object that was
    /// deleted and created again is reported as deleted and added only if its uid differs.
    /// </summary>
    public Action<KubeObject>? OnDeleted { get; init; }

    /// <summary>Creates a handler that calls one action, with the newest known state, for additions, updates and deletions.</summary>
    public static InformerHandler ForAll(Action<KubeObject> action) => new()
    {
        OnAdded = action, OnUpdated = (_, now) => action(now), OnDeleted = action,
    };
}
