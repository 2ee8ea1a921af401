using System.Runtime.CompilerServices;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.Etcd.Client;
using Kapell.Machinery;
using Kapell.Machinery.Views;

namespace Kapell.ApiServer.Storage;

/// <summary>Implements <see cref="IObjectStore"/> on the etcd storage and the watch cache.</summary>
internal sealed class ObjectStore(EtcdStorage storage, StoreMirror mirror, TimeProvider time) : IObjectStore
{
    private static readonly TimeSpan FreshnessWait = TimeSpan.FromMilliseconds(250);

    public async Task<KubeObject?> GetAsync(ResourceDefinition resource, ObjectKey key, CancellationToken cancellation) =>
        (await storage.GetAsync(resource, key.Namespace, key.Name, cancellation))?.ViewFor(resource).ToKubeObject();

    public Task<ObjectList> ListAsync(ResourceDefinition resource, string ns, CancellationToken cancellation) =>
        ListAsync(resource, ns, static _ => true, cancellation);

    public async Task<ObjectList> ListAsync(
        ResourceDefinition resource, string ns, Func<KubeObject, bool> mayNeed, CancellationToken cancellation)
    {
        (IReadOnlyList<StoredObject> items, long revision) = await ListStoredAsync(resource, ns, cancellation);
        List<KubeObject> objects = new(items.Count);
        foreach (StoredObject item in items.Where(i => i.Cold is null || mayNeed(KubeObject.Sharing(i.Outline, i.Namespace, i.Name))))
        {
            objects.Add((await item.LoadAsync(cancellation)).ViewFor(resource).ToKubeObject());
        }

        return new ObjectList(objects, revision.ToString());
    }

    /// <summary>A consistent list: from the watch cache if it catches up in time, otherwise from etcd.</summary>
    public async Task<(IReadOnlyList<StoredObject> Items, long Revision)> ListStoredAsync(ResourceDefinition resource, string ns,
        CancellationToken cancellation)
    {
        await mirror.Of(resource).WaitForAsync(1, Timeout.InfiniteTimeSpan, cancellation); // or the start would load every object twice
        if (await mirror.Of(resource).CatchUpAsync(FreshnessWait, cancellation))
        {
            CacheSnapshot snapshot = mirror.For(resource).Snapshot(mirror.Of(resource).Revision);
            StoredObject[] items = [.. snapshot.Items.Range(ns)];
            await storage.ConvertAsync(resource, items, cancellation);
            return (items, snapshot.Revision);
        }

        try
        {
            (List<StoredObject> items, _, _,
                long revision) = await storage.RangeAsync(resource, ns, "", 0, 0, mirror.Checked(resource), cancellation);
            return (items, revision);
        }
        catch (EtcdException e)
        {
            throw EtcdStorage.Translate(e);
        }
    }

    public async Task<KubeObject> CreateAsync(ResourceDefinition resource, JsonObject obj, CancellationToken cancellation)
    {
        JsonObject metadata = obj["metadata"] as JsonObject ?? throw new StatusException(Status.BadRequest("metadata is required"));
        obj["apiVersion"] ??= resource.GroupVersionKind.ApiVersion;
        obj["kind"] ??= resource.Kind;
        metadata["uid"] ??= Guid.NewGuid().ToString();
        metadata["creationTimestamp"] ??= KubeTime.Format(time.GetUtcNow());
        metadata.Remove("resourceVersion");
        string ns = resource.Namespaced ? metadata.Text("namespace") : "";
        StoredObject created = await storage.CreateAsync(resource, ns, metadata.Text("name"), new(obj, resource.Schema), cancellation);
        return created.ViewFor(resource).ToKubeObject();
    }

    public Task<KubeObject> UpdateAsync(
        ResourceDefinition resource, ObjectKey key, Preconditions? preconditions, Func<JsonObject, JsonObject?> change,
        CancellationToken cancellation) =>
        ReplaceAsync(resource, key, current => Changed(resource, current, preconditions, change), cancellation);

    Task<KubeObject> IObjectStore.EditAsync(ResourceDefinition resource, ObjectKey key, Preconditions? preconditions,
        Func<IndexedObject, bool> edit, CancellationToken cancellation) =>
        ReplaceAsync(resource, key, current => Edited(resource, current, preconditions, edit), cancellation);

    /// <param name="change">Returns the object to store; null if nothing changes.</param>
    private async Task<KubeObject> ReplaceAsync(
        ResourceDefinition resource, ObjectKey key, Func<StoredObject, IndexedObject?> change, CancellationToken cancellation)
    {
        // The cached object may be stale. Only a write proves it current; a refusal or a no-op is decided again on the stored one.
        StoredObject? cached = resource.Custom is null ? mirror.Checked(resource)?.Get(EtcdStorage.KeyOf(key.Namespace, key.Name)) : null;
        StoredObject? current = cached ?? await storage.GetAsync(resource, key.Namespace, key.Name, cancellation);
        while (true)
        {
            if (current is null)
            {
                throw new StatusException(Status.NotFound(resource.GroupResource, key.Name));
            }

            IndexedObject? changed = null;
            try
            {
                changed = change(current);
            }
            catch (Exception) when (current == cached)
            {
                // Decided again below.
            }

            if (changed is not null)
            {
                (StoredObject? written, current) =
                    await storage.ReplaceAsync(resource, key.Namespace, key.Name, changed, current.Revision, cancellation);
                if (written is not null)
                {
                    return written.ViewFor(resource).ToKubeObject();
                }
            }
            else if (current == cached)
            {
                current = await storage.GetAsync(resource, key.Namespace, key.Name, cancellation);
            }
            else
            {
                return current.ViewFor(resource).ToKubeObject();
            }
        }
    }

    public async Task<KubeObject> DeleteAsync(ResourceDefinition resource, ObjectKey key, Preconditions? preconditions,
        CancellationToken cancellation)
    {
        StoredObject? current = await storage.GetAsync(resource, key.Namespace, key.Name, cancellation);
        while (true)
        {
            if (current is null)
            {
                throw new StatusException(Status.NotFound(resource.GroupResource, key.Name));
            }

            Check(resource, current, preconditions);
            (long revision, StoredObject? found) = await storage.RemoveAsync(resource, key.Namespace, key.Name, current.Revision,
                cancellation);
            if (revision > 0)
            {
                return current.At(revision).ViewFor(resource).ToKubeObject();
            }

            current = found;
        }
    }

    public async IAsyncEnumerable<ObjectEvent> WatchAsync(
        ResourceDefinition resource, string ns, string resourceVersion, [EnumeratorCancellation] CancellationToken cancellation)
    {
        ResourceCache cache = mirror.For(resource);
        Selection selection = new(resource, ns, LabelSelector.Everything, FieldSelector.Everything);
        CacheReader reader = new(cache.CursorAfter(long.Parse(resourceVersion)), CacheReader.OwnTopic);
        using CancellationTokenRegistration cancelled = cancellation.Register(() => cache.Interrupt(reader));
        List<CacheEvent> batch = [];
        while (true)
        {
            batch.Clear();
            if (!cache.TryRead(reader, batch, 256))
            {
                throw new StatusException(Status.Expired("too old resource version: the watcher was too slow"));
            }

            await storage.ConvertAsync(resource, batch.Select(static e => e.Object), cancellation);
            foreach (CacheEvent e in batch)
            {
                if (selection.Matches(e.Object))
                {
                    StoredObject view = (await e.Object.LoadAsync(cancellation)).ViewFor(resource);
                    yield return new ObjectEvent(e.Type, view.ToKubeObject(), view.Revision.ToString());
                }
            }

            await cache.WaitAsync(reader);
            cancellation.ThrowIfCancellationRequested();
        }
    }

    /// <exception cref="StatusException">409 in upstream's words (storage.Preconditions.Check).</exception>
    public static void Check(ResourceDefinition resource, StoredObject current, Preconditions? preconditions)
    {
        if (preconditions is null)
        {
            return;
        }

        if (preconditions.Uid is { } uid)
        {
            string actual = current.ToKubeObject().Uid;
            if (actual != uid)
            {
                throw Conflict(resource, current, $"Precondition failed: UID in precondition: {uid}, UID in object meta: {actual}");
            }
        }

        if (preconditions.ResourceVersion is { } version && version != current.Revision.ToString())
        {
            throw Conflict(resource, current,
                $"Precondition failed: ResourceVersion in precondition: {version}, ResourceVersion in object meta: {current.Revision}");
        }
    }

    /// <returns>The object to store; null if nothing changes.</returns>
    private static IndexedObject? Changed(ResourceDefinition resource, StoredObject current, Preconditions? preconditions,
        Func<JsonObject, JsonObject?> change)
    {
        StoredObject view = current.ViewFor(resource);
        Check(resource, view, preconditions);
        JsonObject old = view.ToNode();
        JsonObject? changed = change(old.DeepClone().AsObject());
        IndexedObject next = new(changed ?? [], resource.Schema);
        StoredZeros.DropFromUpdate(resource, current, next);

        // Most changes are in the status, and the metadata are the most expensive part to compare.
        return changed is null || (JsonNode.DeepEquals(changed["status"], old["status"]) && JsonNode.DeepEquals(changed, old)) ? null
            : next;
    }

    private static IndexedObject? Edited(ResourceDefinition resource, StoredObject current, Preconditions? preconditions,
        Func<IndexedObject, bool> edit)
    {
        StoredObject view = current.ViewFor(resource);
        Check(resource, view, preconditions);
        IndexedObject obj = view.Index(resource);
        return edit(obj) ? obj : null;
    }

    private static StatusException Conflict(ResourceDefinition resource, StoredObject current, string why) =>
        new(Status.Conflict(resource.GroupResource, current.Name, why));
}
