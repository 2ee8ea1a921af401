using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Storage.Encryption;
using Kapell.Etcd.Client;
using Kapell.Machinery;

namespace Kapell.ApiServer.Storage;

/// <summary>
/// Objects over the store: keys <c>/registry/STORAGEKEY/NAMESPACE/NAME</c>, values the JSON without its resourceVersion, which is
/// the key's mod revision (upstream: storage/etcd3/store.go). Below it is only <see cref="IEtcdClient"/>.
/// </summary>
internal sealed class EtcdStorage(IEtcdClient etcd, string prefix, LeaseManager leases, TimeSpan? eventTtl, StorageMetrics metrics,
    StorageSeals? seals = null,
    WriterLog? writers = null)
{
    private readonly string _prefix = "/" + prefix.Trim('/') + "/";

    private long _lastWrite;

    /// <summary>The revision of this server's own newest write.</summary>
    public long LastWrite => Volatile.Read(ref _lastWrite);

    /// <summary>All of this server's keys.</summary>
    public string Prefix => _prefix;

    public IEtcdClient Etcd => etcd;

    /// <summary>The storage of each storage key, with <c>--etcd-servers-overrides</c>; set before the first request.</summary>
    public Func<string, EtcdStorage>? Homes { get; set; }

    private LeaseManager Leases => leases;

    /// <summary>The storage that keeps a resource. Revisions of different storages have nothing to do with each other.</summary>
    public EtcdStorage Of(ResourceDefinition definition) => Homes?.Invoke(definition.StorageKey) ?? this;

    /// <summary>False for a resource that another store keeps.</summary>
    public bool Keeps(string storageKey) => Homes is null || Homes(storageKey) == this;

    public static string KeyOf(string ns, string name) => ns.Length == 0 ? name : ns + "/" + name;

    /// <summary>Converts objects of definitions with a webhook; set before the first request.</summary>
    public VersionConverter? Converter { get; set; }

    public string PrefixOf(ResourceDefinition definition) => _prefix + definition.StorageKey + "/";

    public async Task<StoredObject?> GetAsync(ResourceDefinition definition, string ns, string name, CancellationToken cancellation)
    {
        string key = KeyOf(ns, name);
        EtcdRangeResult result = await ReadAsync(definition, new EtcdRange(Bytes(PrefixOf(definition) + key)), "get", cancellation);
        await PrepareAsync(result.Entries, isPatient: false, cancellation);
        return result.Entries.Count == 0 ? null : await ConvertedAsync(definition, Read(definition, key, result.Entries[0]), cancellation);
    }

    /// <summary>
    /// Has the definition's webhook convert what it must before <see cref="StoredObject.ViewFor"/> may be called: one question for all of
    /// them. Does nothing for all other definitions.
    /// </summary>
    public async ValueTask ConvertAsync(ResourceDefinition definition, IEnumerable<StoredObject> items, CancellationToken cancellation)
    {
        if (definition.Custom?.Conversion is not { } how)
        {
            return;
        }

        List<(StoredObject Item, JsonObject Json)> others = [];
        foreach (StoredObject item in items.Where(i => !i.IsConvertedFor(definition)))
        {
            JsonObject json = item.ToNode();
            if (json.Text("apiVersion") == definition.GroupVersionKind.ApiVersion)
            {
                item.Keep(definition, json);
            }
            else
            {
                others.Add((item, json));
            }
        }

        if (others.Count > 0)
        {
            List<JsonObject> converted = await Converter!.ConvertAsync(definition, how, [.. others.Select(o => o.Json)],
                definition.GroupVersionKind.ApiVersion, cancellation);
            for (int i = 0; i < others.Count; i++)
            {
                others[i].Item.Keep(definition, converted[i]);
            }
        }
    }

    /// <exception cref="StatusException">409 when the name is taken.</exception>
    public async Task<StoredObject> CreateAsync(ResourceDefinition definition, string ns, string name, JsonObject obj,
        CancellationToken cancellation)
    {
        string key = KeyOf(ns, name);
        byte[] fullKey = Bytes(PrefixOf(definition) + key);
        byte[] value = await EncodeAsync(definition, obj, cancellation);
        EtcdTxnResult result = await PutAsync(definition, fullKey, value, 0, [], "create", cancellation);
        return result.Succeeded
            ? await ConvertedAsync(definition, StoredObject.Read(key, value, result.Revision), cancellation)
            : throw new StatusException(Status.AlreadyExists(definition.GroupResource, name));
    }

    /// <summary>
    /// Writes <paramref name="obj"/> if the key is still at <paramref name="expected"/> (0: absent). Otherwise gives the state found
    /// instead.
    /// </summary>
    public async Task<(StoredObject? Written, StoredObject? Found)> ReplaceAsync(
        ResourceDefinition definition, string ns, string name, JsonObject obj, long expected, CancellationToken cancellation)
    {
        string key = KeyOf(ns, name);
        byte[] fullKey = Bytes(PrefixOf(definition) + key);
        byte[] value = await EncodeAsync(definition, obj, cancellation);
        EtcdTxnResult result = await PutAsync(definition, fullKey, value, expected, [new EtcdGet(new EtcdRange(fullKey))], "update",
            cancellation);
        await PrepareAsync(result, cancellation);
        return result.Succeeded
            ? (await ConvertedAsync(definition, StoredObject.Read(key, value, result.Revision), cancellation), null)
            : (null, result.Reads[0].Entries.Count == 0 ? null
                : await ConvertedAsync(definition, Read(definition, key, result.Reads[0].Entries[0]), cancellation));
    }

    /// <summary>Removes the key if it is still at <paramref name="expected"/>; the revision of that, or the state found instead.</summary>
    public async Task<(long Revision, StoredObject? Found)> RemoveAsync(
        ResourceDefinition definition, string ns, string name, long expected, CancellationToken cancellation)
    {
        string key = KeyOf(ns, name);
        byte[] fullKey = Bytes(PrefixOf(definition) + key);
        EtcdTxn txn = new(
            [new EtcdCompare(EtcdCompareTarget.ModRevision, fullKey, expected)], [new EtcdDelete(fullKey)],
            [new EtcdGet(new EtcdRange(fullKey))]);
        EtcdTxnResult result = await WriteAsync(definition, txn, "delete", cancellation);
        await PrepareAsync(result, cancellation);
        return result.Succeeded
            ? (result.Revision, null)
            : (0, result.Reads[0].Entries.Count == 0 ? null
                : await ConvertedAsync(definition, Read(definition, key, result.Reads[0].Entries[0]), cancellation));
    }

    /// <summary>Some of a list, in key order, from <paramref name="startKey"/> (below the resource's prefix) on.</summary>
    /// <param name="cache">What it has in the same state is taken from there, so that a list of
    /// everything is not one more copy of everything.</param>
    /// <exception cref="EtcdException">Compacted when the revision is gone.</exception>
    public async Task<(List<StoredObject> Items, bool More, long Count, long Revision)> RangeAsync(
        ResourceDefinition definition, string ns, string startKey, long limit, long revision, ResourceCache cache,
        CancellationToken cancellation)
    {
        string listPrefix = PrefixOf(definition) + (ns.Length == 0 ? "" : ns + "/");
        EtcdRange range = new(Bytes(startKey.Length == 0 ? listPrefix : PrefixOf(definition) + startKey))
        {
            End = EtcdRange.EndOfPrefix(Encoding.UTF8.GetBytes(listPrefix)), Limit = limit, Revision = revision,
        };
        long began = metrics.Start();
        EtcdRangeResult result = await Of(definition).Etcd.RangeAsync(range, cancellation);
        metrics.Done(began, "list", definition.GroupResource);
        await PrepareAsync(result.Entries, isPatient: false, cancellation);
        int skip = Encoding.UTF8.GetByteCount(PrefixOf(definition));
        List<StoredObject> items = new(result.Entries.Count);
        foreach (EtcdEntry entry in result.Entries)
        {
            string key = Encoding.UTF8.GetString(entry.Key.Span[skip..]);
            items.Add(cache.Get(key) is { } known && known.Revision == entry.ModRevision ? known : Read(definition, key, entry));
        }

        await ConvertAsync(definition, items, cancellation);
        return (items, result.More, result.Count, revision > 0 ? revision : result.Revision);
    }

    /// <summary>The store's newest revision, linearizable.</summary>
    public async Task<long> CurrentRevisionAsync(CancellationToken cancellation)
    {
        try
        {
            return (await etcd.RangeAsync(new EtcdRange(Bytes(_prefix + "health")) { CountOnly = true }, cancellation)).Revision;
        }
        catch (EtcdException e)
        {
            throw Translate(e);
        }
    }

    /// <summary>A failure of the store in the API's words.</summary>
    public static StatusException Translate(EtcdException e) => new(e.Kind switch
    {
        EtcdErrorKind.Compacted => Status.Expired("The resourceVersion for the provided list is too old."),
        EtcdErrorKind.TooLarge => Status.TooLarge("Request entity too large: limit is 1572864"),
        EtcdErrorKind.TooManyRequests => Status.TooManyRequests("etcdserver: too many requests", 1),
        EtcdErrorKind.Timeout => Status.Timeout("request did not complete within the allotted timeout", 0),
        EtcdErrorKind.Unavailable => Status.InternalError("etcdserver: " + (e.Message.Length == 0 ? "unavailable" : e.Message)),
        _ => Status.InternalError(e.Message),
    });

    private static void InterlockedMax(ref long place, long value)
    {
        long seen = Volatile.Read(ref place);
        while (seen < value && Interlocked.CompareExchange(ref place, value, seen) is var now && now != seen)
        {
            seen = now;
        }
    }

    private static byte[] Bytes(string key) => Encoding.UTF8.GetBytes(key);

    /// <summary>To be called before <see cref="Open"/>: gets the keys that others keep.</summary>
    public ValueTask PrepareAsync(IEnumerable<EtcdEntry> entries, bool isPatient, CancellationToken cancellation) =>
        seals?.PrepareToOpenAsync(entries.Select(static e => e.Value), isPatient, cancellation) ?? ValueTask.CompletedTask;

    private ValueTask PrepareAsync(EtcdTxnResult result, CancellationToken cancellation) =>
        result.Succeeded ? ValueTask.CompletedTask
            : PrepareAsync(result.Reads.SelectMany(static r => r.Entries), isPatient: false, cancellation);

    /// <summary>Reads an entry of the store, encrypted or not, in our form or in that of upstream's servers.</summary>
    /// <exception cref="JsonException">Somebody else wrote it.</exception>
    /// <exception cref="CryptographicException">No key of this server opens it.</exception>
    public StoredObject Open(string storageKey, string key, EtcdEntry entry)
    {
        bool isStale = false;
        ReadOnlyMemory<byte> value = seals?.Open(storageKey, entry.Key.Span, entry.Value, out isStale) ?? entry.Value;
        byte[]? renewed = UpstreamForm.Renewed(storageKey, value);
        StoredObject read = StoredObject.Read(key, renewed ?? value.Span, entry.ModRevision);
        read.IsStale = isStale || renewed is not null;
        return read;
    }

    private StoredObject Read(ResourceDefinition definition, string key, EtcdEntry entry)
    {
        try
        {
            return Open(definition.StorageKey, key, entry);
        }
        catch (Exception e) when (e is JsonException or CryptographicException)
        {
            throw new StatusException(Status.InternalError($"unable to decode the stored object \"{key}\": {e.Message}"));
        }
    }

    private async ValueTask<StoredObject> ConvertedAsync(ResourceDefinition definition, StoredObject stored, CancellationToken cancellation)
    {
        await ConvertAsync(definition, [stored], cancellation);
        return stored;
    }

    private async ValueTask<byte[]> EncodeAsync(ResourceDefinition definition, JsonObject obj, CancellationToken cancellation)
    {
        JsonObject stored = obj;
        if (definition.Custom?.Conversion is { } how && how.StoredApiVersion != definition.GroupVersionKind.ApiVersion)
        {
            stored = (await Converter!.ConvertAsync(definition, how, [obj], how.StoredApiVersion, cancellation))[0];
        }
        else if (definition.ToStorage is { } convert)
        {
            stored = obj.DeepClone().AsObject();
            convert(stored);
        }

        if (stored["metadata"] is not JsonObject metadata)
        {
            throw new StatusException(Status.InternalError("an object without metadata cannot be stored"));
        }

        JsonNode? version = metadata["resourceVersion"];
        metadata.Remove("resourceVersion");
        byte[] value = JsonBytes.Of(stored);
        if (version is not null && ReferenceEquals(stored, obj))
        {
            metadata["resourceVersion"] = version;
        }

        return value;
    }

    private async Task<EtcdTxnResult> PutAsync(
        ResourceDefinition definition, byte[] key, byte[] value, long expected, IReadOnlyList<EtcdOp> otherwise, string operation,
        CancellationToken cancellation)
    {
        for (int attempt = 0; ; attempt++)
        {
            long lease = 0;
            try
            {
                TimeSpan? life = definition.StorageKey == "events" ? eventTtl : definition.TimeToLive;
                lease = life is { } time && time > TimeSpan.Zero ? await Of(definition).Leases.GetAsync(time, cancellation) : 0;
            }
            catch (EtcdException e)
            {
                throw Translate(e);
            }

            EtcdTxn txn = new([new EtcdCompare(EtcdCompareTarget.ModRevision, key, expected)],
                [new EtcdPut(key, await CloseAsync(definition, key, value, cancellation), lease)], otherwise);
            try
            {
                return await WriteAsync(definition, txn, operation, cancellation);
            }
            catch (StatusException e) when (lease != 0 && attempt == 0 && e.Message.Contains("lease not found", StringComparison.Ordinal))
            {
                // The store lost it (restored from a backup): one fresh lease, then give up.
                await Of(definition).Leases.ForgetAsync(lease, cancellation);
            }
        }
    }

    private async ValueTask<byte[]> CloseAsync(ResourceDefinition definition, byte[] key, byte[] value, CancellationToken cancellation)
    {
        if (seals is null)
        {
            return value;
        }

        try
        {
            await seals.PrepareToCloseAsync(definition.StorageKey, cancellation);
            return seals.Close(definition.StorageKey, key, value);
        }
        catch (CryptographicException e)
        {
            throw new StatusException(Status.InternalError("the object cannot be encrypted: " + e.Message));
        }
    }

    private async Task<EtcdTxnResult> WriteAsync(ResourceDefinition definition, EtcdTxn txn, string operation,
        CancellationToken cancellation)
    {
        long began = metrics.Start();
        try
        {
            EtcdStorage home = Of(definition);
            EtcdTxnResult result = await home.Etcd.TxnAsync(txn, cancellation);
            if (result.Succeeded)
            {
                InterlockedMax(ref home._lastWrite, result.Revision);
                if (definition.Plural != "leases" && home == this)
                {
                    writers?.Note(result.Revision); // nodes renew hundreds of leases a second, and nobody asks who did
                }
            }

            return result;
        }
        catch (EtcdException e)
        {
            throw Translate(e);
        }
        finally
        {
            metrics.Done(began, operation, definition.GroupResource);
        }
    }

    private async Task<EtcdRangeResult> ReadAsync(ResourceDefinition definition, EtcdRange range, string operation,
        CancellationToken cancellation)
    {
        long began = metrics.Start();
        try
        {
            return await Of(definition).Etcd.RangeAsync(range, cancellation);
        }
        catch (EtcdException e)
        {
            throw Translate(e);
        }
        finally
        {
            metrics.Done(began, operation, definition.GroupResource);
        }
    }
}
