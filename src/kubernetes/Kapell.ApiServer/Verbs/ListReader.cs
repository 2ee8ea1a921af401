using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Storage;
using Kapell.Etcd.Client;
using Kapell.Machinery;

namespace Kapell.ApiServer.Verbs;

/// <summary>
/// Reads lists with upstream's semantics of resourceVersion, resourceVersionMatch, limit and continue, from the watch cache where those
/// allow it. Objects are in their stored version; see <see cref="StoredObject.ViewFor"/>.
/// </summary>
/// <remarks>Kubernetes: apiserver/pkg/storage etcd3/store.go GetList, cacher/delegator.go</remarks>
internal sealed class ListReader(EtcdStorage storage, StoreMirror mirror)
{
    private const int PageSize = 500;
    private static readonly TimeSpan FreshnessWait = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan OwnWriteWait = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan FutureWait = TimeSpan.FromSeconds(3);

    private const string ContinueExpired =
        "The provided continue parameter is too old to display a consistent list result. You can start a new list without the continue "
            + "parameter, or " +
        "use the continue token in this response to retrieve the remainder of the results. Continuing with the provided token results in "
            + "an " +
        "inconsistent list - objects that were created, modified, or deleted between the time the first chunk was returned and now may "
            + "show up in the list.";

    public async Task<(IReadOnlyList<StoredObject> Items, ListMeta Meta)> ListAsync(Selection selection, ListOptions options,
        CancellationToken cancellation)
    {
        if (options.Continue.Length > 0)
        {
            if (options.Revision is not (null or 0))
            {
                throw new StatusException(Status.BadRequest("specifying resource version is not allowed when using continue"));
            }

            ContinueToken token = ContinueToken.Decode(options.Continue);
            if (mirror.For(selection.Definition).Paged(token.Revision) is { } pages)
            {
                return await FromCacheAsync(selection, options.Limit, pages, token.StartKey, cancellation);
            }

            return await FromStoreAsync(selection, options.Limit, token.StartKey, Math.Max(token.Revision, 0), isContinue: true,
                cancellation);
        }

        if (options.Revision is null)
        {
            return await mirror.Of(selection.Definition).CatchUpAsync(FreshnessWait, cancellation)
                ? await FromCacheAsync(selection, options.Limit, cancellation)
                : await FromStoreAsync(selection, options.Limit, "", 0, false, cancellation);
        }

        long revision = options.Revision.Value;
        if (revision == 0)
        {
            // resourceVersion=0 accepts any state and, as upstream, ignores the limit. Still wait briefly for this server's own writes,
            // which clients expect to see.
            await SeeOwnWritesAsync(selection.Definition, cancellation);
            return mirror.Of(selection.Definition).IsReady ? await FromCacheAsync(selection, 0, cancellation)
                : await FromStoreAsync(selection, options.Limit, "", 0, false, cancellation);
        }

        bool exact = options.ResourceVersionMatch == "Exact" || (options.ResourceVersionMatch.Length == 0 && options.Limit > 0);
        if (exact)
        {
            return await FromStoreAsync(selection, options.Limit, "", revision, false, cancellation);
        }

        await EnsureReachedAsync(selection.Definition, revision, cancellation);
        return await FromCacheAsync(selection, options.Limit, cancellation);
    }

    /// <summary>Waits briefly until the watch cache has this server's latest write (read-your-writes).</summary>
    public Task SeeOwnWritesAsync(ResourceDefinition definition, CancellationToken cancellation) =>
        mirror.Of(definition).WaitForAsync(storage.Of(definition).LastWrite, OwnWriteWait, cancellation);

    /// <exception cref="StatusException">504: etcd has not reached the revision.</exception>
    public async Task EnsureReachedAsync(ResourceDefinition definition, long revision, CancellationToken cancellation)
    {
        if (await mirror.Of(definition).WaitForAsync(revision, FutureWait, cancellation))
        {
            return;
        }

        // The cache may lag only because of writes outside this server's prefix, so check etcd's own revision.
        long current = await storage.Of(definition).CurrentRevisionAsync(cancellation);
        if (current < revision || !mirror.Of(definition).IsReady)
        {
            throw TooLarge(revision, current);
        }
    }

    private async Task<(IReadOnlyList<StoredObject> Items, ListMeta Meta)> FromCacheAsync(Selection selection, long limit,
        CancellationToken cancellation)
    {
        ResourceCache cache = mirror.For(selection.Definition);
        CacheSnapshot snapshot = cache.Snapshot(mirror.Of(selection.Definition).Revision);
        (IReadOnlyList<StoredObject> items, ListMeta meta) = await FromCacheAsync(selection, limit, snapshot, "", cancellation);
        if (meta.Continue.Length > 0)
        {
            cache.KeepForPages(snapshot);
        }

        return (items, meta);
    }

    private async Task<(IReadOnlyList<StoredObject> Items, ListMeta Meta)> FromCacheAsync(
        Selection selection, long limit, CacheSnapshot snapshot, string startKey, CancellationToken cancellation)
    {
        string from = startKey.Length == 0 ? "" : Absolute(selection, startKey);
        await storage.ConvertAsync(selection.Definition, snapshot.Items.Range(selection.Namespace, from), cancellation);
        return FromCache(selection, limit, snapshot, from);
    }

    private static (IReadOnlyList<StoredObject> Items, ListMeta Meta) FromCache(Selection selection, long limit, CacheSnapshot snapshot,
        string from)
    {
        ResourceDefinition definition = selection.Definition;
        List<StoredObject> items = [];
        bool isEverything = selection.IsEverything;
        if (selection.Name is { } name && (selection.Namespace.Length > 0 || !definition.Namespaced))
        {
            if (snapshot.Items.Find(EtcdStorage.KeyOf(selection.Namespace, name)) is { } one && selection.Matches(one))
            {
                items.Add(one);
            }

            return (items, new ListMeta(snapshot.Revision));
        }

        foreach (StoredObject item in snapshot.Items.Range(selection.Namespace, from))
        {
            if (!isEverything && !selection.Matches(item))
            {
                continue;
            }

            if (limit > 0 && items.Count == limit)
            {
                string next = new ContinueToken(snapshot.Revision, Relative(selection, items[^1].Key) + "\0").Encode();
                return (items, new ListMeta(snapshot.Revision, next,
                    isEverything ? snapshot.Items.CountOf(selection.Namespace, item.Key) : null));
            }

            items.Add(item);
        }

        return (items, new ListMeta(snapshot.Revision));
    }

    private async Task<(IReadOnlyList<StoredObject> Items, ListMeta Meta)> FromStoreAsync(
        Selection selection, long limit, string startKey, long revision, bool isContinue, CancellationToken cancellation)
    {
        ResourceDefinition definition = selection.Definition;
        string from = startKey.Length == 0 ? "" : Absolute(selection, startKey);
        List<StoredObject> items = [];
        long wholeBytesLeft = mirror.WholeBytesMax / 4;
        bool pinned = revision > 0;
        try
        {
            while (true)
            {
                long page = limit > 0 && selection.IsEverything ? limit : PageSize;
                (List<StoredObject> read, bool more, long count, long at) = await storage.RangeAsync(
                    definition, selection.Namespace, from, page, revision, mirror.Checked(definition), cancellation);
                revision = at;
                for (int i = 0; i < read.Count; i++)
                {
                    if (selection.Matches(read[i]))
                    {
                        wholeBytesLeft -= read[i].Outline.OwnBytes;
                        items.Add(wholeBytesLeft > 0 ? read[i] : Evict(definition, read[i], at));
                    }

                    if (limit > 0 && items.Count == limit)
                    {
                        bool rest = more || i + 1 < read.Count;
                        string next = rest ? new ContinueToken(revision, Relative(selection, read[i].Key) + "\0").Encode() : "";
                        return (items, new ListMeta(revision, next, rest && selection.IsEverything ? count - (i + 1) : null));
                    }
                }

                if (!more || read.Count == 0)
                {
                    return (items, new ListMeta(revision));
                }

                from = read[^1].Key + "\0";
            }
        }
        catch (EtcdException e) when (e.Kind == EtcdErrorKind.Compacted && isContinue)
        {
            string next = new ContinueToken(-1, startKey).Encode();
            throw new StatusException(Status.Expired(ContinueExpired) with { Continue = next });
        }
        catch (EtcdException e) when (e.Kind == EtcdErrorKind.FutureRevision && pinned)
        {
            throw TooLarge(revision, mirror.Of(definition).Revision);
        }
        catch (EtcdException e)
        {
            throw EtcdStorage.Translate(e);
        }
    }

    private StoredObject Evict(ResourceDefinition definition, StoredObject whole, long revision) =>
        ColdBody.Evict(storage.Of(definition), definition.StorageKey, whole, () => revision);

    private static StatusException TooLarge(long revision, long current) => new(
        Status.Timeout($"Too large resource version: {revision}, current: {current}", 1) with
        {
            Causes = [new StatusCause("ResourceVersionTooLarge", "Too large resource version", "")],
        });

    // Continue tokens are relative to the list's namespace prefix, cache keys to the resource's prefix.
    private static string Relative(Selection selection, string key) =>
        selection.Namespace.Length == 0 ? key : key[(selection.Namespace.Length + 1)..];

    private static string Absolute(Selection selection, string key) =>
        selection.Namespace.Length == 0 ? key : selection.Namespace + "/" + key;
}
