using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Registry.CustomResources;
using Kapell.ApiServer.Storage.Encryption;
using Kapell.Etcd.Client;
using Kapell.Kinds;
using Kapell.Machinery;
using Kapell.Machinery.Views;
using Kapell.Storage.Memory;

namespace Kapell.ApiServer.Storage;

/// <summary>
/// Stores objects in etcd under <c>/registry/STORAGEKEY/NAMESPACE/NAME</c>, as JSON without the resourceVersion, which is the key's mod
/// revision.
/// </summary>
/// <remarks>Kubernetes: apiserver/pkg/storage/etcd3/store.go</remarks>
internal sealed class EtcdStorage(IEtcdClient etcd, string prefix, LeaseManager leases, TimeSpan? eventTtl, StorageMetrics metrics,
    TimeProvider time, StorageEncryption? seals = null, WriterLog? writers = null)
{
    /// <summary>The reason of a status about an object whose value is damaged in the store.</summary>
    /// <remarks>Kubernetes: apimachinery/pkg/apis/meta/v1/types.go StatusReasonStoreReadError</remarks>
    public const string ReadError = "StorageReadError";

    private readonly string _prefix = "/" + prefix.Trim('/') + "/";
    private readonly ReadBatcher _reads = new(etcd, time);
    private readonly OwnWrites _ownWrites = new();
    private long _lastWrite;

    /// <summary>The revision of this server's own newest write.</summary>
    public long LastWrite => Volatile.Read(ref _lastWrite);

    /// <summary>The prefix of all this server's etcd keys.</summary>
    public string Prefix => _prefix;

    public IEtcdClient Etcd => etcd;

    /// <summary>Maps a storage key to its storage under <c>--etcd-servers-overrides</c>. Set before the first request.</summary>
    public Func<string, EtcdStorage>? Homes { get; set; }

    private LeaseManager Leases => leases;

    /// <summary>The storage that holds a resource. Revisions of different storages are not comparable.</summary>
    public EtcdStorage Of(ResourceDefinition definition) => Homes?.Invoke(definition.StorageKey) ?? this;

    /// <summary>False for a resource that <c>--etcd-servers-overrides</c> puts in another store.</summary>
    public bool Keeps(string storageKey) => Homes is null || Homes(storageKey) == this;

    /// <summary>Forgets <see cref="LastWrite"/>, which a restored store has lost.</summary>
    public void ForgetLastWrite() => Volatile.Write(ref _lastWrite, 0);

    public static string KeyOf(string ns, string name) => ns.Length == 0 ? name : ns + "/" + name;

    /// <summary>Calls the conversion webhooks of CRDs. Set before the first request.</summary>
    public VersionConverter? Converter { get; set; }

    /// <summary>Null if every renewal of a Lease is stored. Set before the first request.</summary>
    public LeaderRenewals? Renewals { get; set; }

    /// <summary>Returns the watch cache's copy of an object, by its key; null without one. Set before the first request.</summary>
    public Func<ResourceDefinition, string, StoredObject?>? IntactCopy { get; set; }

    public string PrefixOf(ResourceDefinition definition) => _prefix + definition.StorageKey + "/";

    /// <summary>Reads an object. If its value is damaged, it is first written again from the cache, provided that is current.</summary>
    public async Task<StoredObject?> GetAsync(ResourceDefinition definition, string ns, string name, CancellationToken cancellation)
    {
        string key = KeyOf(ns, name);
        byte[] fullKey = Bytes(PrefixOf(definition) + key);
        EtcdRangeResult result;
        try
        {
            result = await ReadAsync(definition, new EtcdRange(fullKey), "get", cancellation);
        }
        catch (StatusException e) when (e.Status.Reason == ReadError && IntactCopy?.Invoke(definition, key) is { } copy)
        {
            byte[] value = StoredObject.ValueOf(new IndexedObject(copy.Json, IndexedObjects.AnyKind.OpenValue));
            await PutAsync(definition, fullKey, value, copy.Revision, [], "update", cancellation);
            result = await ReadAsync(definition, new EtcdRange(fullKey), "get", cancellation);
        }

        await PrepareAsync(result.Entries, isPatient: false, cancellation);
        return result.Entries.Count == 0 ? null : await ConvertedAsync(definition, Read(definition, key, result.Entries[0]), cancellation);
    }

    /// <summary>Reads an object of this store as it was at a revision (0: now); null if it did not exist.</summary>
    /// <exception cref="StatusException">410: the revision was compacted.</exception>
    public async Task<StoredObject?> GetAtAsync(string storageKey, string key, long revision, CancellationToken cancellation)
    {
        try
        {
            EtcdRange range = new(Bytes($"{_prefix}{storageKey}/{key}")) { Revision = revision };
            EtcdRangeResult result = await etcd.RangeAsync(range, cancellation);
            await PrepareAsync(result.Entries, isPatient: false, cancellation);
            return result.Entries is [var entry] ? Open(storageKey, key, entry) : null;
        }
        catch (EtcdException e)
        {
            throw Translate(e);
        }
    }

    /// <summary>Reads a cluster-wide object of a built-in resource, and the revision that created it; null if it does not exist.</summary>
    public async Task<(StoredObject Object, long Created)?> GetWithCreationAsync(ResourceDefinition definition, string name,
        CancellationToken cancellation)
    {
        EtcdRangeResult result = await ReadAsync(definition, new EtcdRange(Bytes(PrefixOf(definition) + name)), "get", cancellation);
        await PrepareAsync(result.Entries, isPatient: false, cancellation);
        return result.Entries is [var entry] ? (Read(definition, name, entry), entry.CreateRevision) : null;
    }

    /// <summary>
    /// Converts objects in batches with the CRD's conversion webhook, which must precede <see cref="StoredObject.ViewFor"/>. Does nothing
    /// for resources without such a webhook.
    /// </summary>
    public ValueTask ConvertAsync(ResourceDefinition definition, IEnumerable<StoredObject> items, CancellationToken cancellation) =>
        definition.Custom?.Conversion is { } how ? ConvertAsync(definition, how, items, cancellation) : default;

    private async ValueTask ConvertAsync(ResourceDefinition definition, WebhookConversion how, IEnumerable<StoredObject> items,
        CancellationToken cancellation)
    {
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

    /// <exception cref="StatusException">409: the object already exists.</exception>
    public async Task<StoredObject> CreateAsync(ResourceDefinition definition, string ns, string name, IndexedObject obj,
        CancellationToken cancellation)
    {
        string key = KeyOf(ns, name);
        byte[] fullKey = Bytes(PrefixOf(definition) + key);
        byte[] value = await EncodeAsync(definition, obj, cancellation);
        byte[]? dropped = NoteWrite(definition, key, value);
        EtcdTxnResult result = await PutAsync(definition, fullKey, value, 0, [], "create", cancellation);
        return result.Succeeded
            ? await ConvertedAsync(definition, WithoutZeros(key, value, dropped, result.Revision), cancellation)
            : throw new StatusException(Status.AlreadyExists(definition.GroupResource, name));
    }

    /// <summary>
    /// Compare-and-swap: writes <paramref name="obj"/> if the key's mod revision is <paramref name="expected"/> (0: absent). Otherwise
    /// returns the current object.
    /// </summary>
    public async Task<(StoredObject? Written, StoredObject? Found)> ReplaceAsync(
        ResourceDefinition definition, string ns, string name, IndexedObject obj, long expected, CancellationToken cancellation)
    {
        if (Renewals is not null && await Renewals.CoalesceAsync(definition, ns, name, obj, expected, cancellation) is { } unchanged)
        {
            return (unchanged, null);
        }

        string key = KeyOf(ns, name);
        byte[] fullKey = Bytes(PrefixOf(definition) + key);
        byte[] value = await EncodeAsync(definition, obj, cancellation);
        byte[]? dropped = NoteWrite(definition, key, value);
        EtcdTxnResult result = await PutAsync(definition, fullKey, value, expected, [new EtcdGet(new EtcdRange(fullKey))], "update",
            cancellation);
        await PrepareAsync(result, cancellation);
        return result.Succeeded
            ? (await ConvertedAsync(definition, WithoutZeros(key, value, dropped, result.Revision), cancellation), null)
            : (null, result.Reads[0].Entries.Count == 0 ? null
                : await ConvertedAsync(definition, Read(definition, key, result.Reads[0].Entries[0]), cancellation));
    }

    /// <summary>
    /// Deletes the key if its mod revision is <paramref name="expected"/>. Returns the deletion's revision, or 0 and the current object.
    /// </summary>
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

    /// <summary>Deletes the key if the store cannot read its current value; false if it can, or if the key has changed.</summary>
    public async Task<bool> TryRemoveDamagedAsync(
        ResourceDefinition definition, string ns, string name, bool dryRun, CancellationToken cancellation)
    {
        byte[] fullKey = Bytes(PrefixOf(definition) + KeyOf(ns, name));
        EtcdRangeResult found = await ReadAsync(definition, new EtcdRange(fullKey) { KeysOnly = true }, "get", cancellation);
        if (found.Entries is not [var entry])
        {
            return false;
        }

        try
        {
            await ReadAsync(definition, new EtcdRange(fullKey), "get", cancellation);
            return false;
        }
        catch (StatusException e) when (e.Status.Reason == ReadError)
        {
            EtcdTxn txn = new([new EtcdCompare(EtcdCompareTarget.ModRevision, fullKey, entry.ModRevision)], [new EtcdDelete(fullKey)], []);
            return dryRun || (await WriteAsync(definition, txn, "delete", cancellation)).Succeeded;
        }
    }

    /// <summary>
    /// Reads one page of a list in key order, from <paramref name="startKey"/>, which is relative to the resource's prefix.
    /// </summary>
    /// <param name="cache">
    /// Supplies objects that are cached at the same revision, so that a full list does not duplicate them in memory.
    /// </param>
    /// <exception cref="EtcdException">The revision was compacted, or the read failed.</exception>
    public async Task<(List<StoredObject> Items, bool More, long Count, long Revision)> RangeAsync(
        ResourceDefinition definition, string ns, string startKey, long limit, long revision, ResourceCache? cache,
        CancellationToken cancellation)
    {
        string listPrefix = PrefixOf(definition) + (ns.Length == 0 ? "" : ns + "/");
        EtcdRange range = new(Bytes(startKey.Length == 0 ? listPrefix : PrefixOf(definition) + startKey))
        {
            End = EtcdRange.EndOfPrefix(Encoding.UTF8.GetBytes(listPrefix)), Limit = limit, Revision = revision,
            PageBytes = MemoryBudget.OfProcess.PageBytes,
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
            items.Add(cache?.Get(key) is { } known && known.Revision == entry.ModRevision ? known : Read(definition, key, entry));
        }

        await ConvertAsync(definition, items, cancellation);
        return (items, result.More, result.Count, revision > 0 ? revision : result.Revision);
    }

    /// <summary>Reads etcd's current revision with a linearizable read.</summary>
    public async Task<long> CurrentRevisionAsync(CancellationToken cancellation)
    {
        try
        {
            return (await _reads.ReadAsync(new EtcdRange(Bytes(_prefix + "health")) { CountOnly = true }, cancellation)).Revision;
        }
        catch (EtcdException e)
        {
            throw Translate(e);
        }
    }

    /// <summary>Translates an etcd error into an API status.</summary>
    public static StatusException Translate(EtcdException e) => new(e.Kind switch
    {
        EtcdErrorKind.Compacted => Status.Expired("The resourceVersion for the provided list is too old."),
        EtcdErrorKind.TooLarge => Status.TooLarge("Request entity too large: limit is 1572864"),
        EtcdErrorKind.TooManyRequests => Status.TooManyRequests("etcdserver: too many requests", 1),
        EtcdErrorKind.Timeout => Status.Timeout("request did not complete within the allotted timeout", 0),
        EtcdErrorKind.Unavailable => Status.InternalError("etcdserver: " + (e.Message.Length == 0 ? "unavailable" : e.Message)),
        _ when e.IsOfDamagedValue => Status.InternalError(e.Message) with { Reason = ReadError },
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

    /// <summary>Fetches the KMS key material for the entries. Must be called before <see cref="Open"/>.</summary>
    public ValueTask PrepareAsync(IEnumerable<EtcdEntry> entries, bool isPatient, CancellationToken cancellation) =>
        seals?.PrepareToOpenAsync(entries.Select(static e => e.Value), isPatient, cancellation) ?? ValueTask.CompletedTask;

    private ValueTask PrepareAsync(EtcdTxnResult result, CancellationToken cancellation) =>
        result.Succeeded ? ValueTask.CompletedTask
            : PrepareAsync(result.Reads.SelectMany(static r => r.Entries), isPatient: false, cancellation);

    /// <summary>Decrypts and decodes an etcd entry, in Kapell's format or upstream's.</summary>
    /// <param name="previous">The shape of the last value of the same resource, if many are opened in a row. It has no zeros.</param>
    /// <exception cref="JsonException">The value is not a Kubernetes object.</exception>
    /// <exception cref="CryptographicException">No configured key decrypts the value.</exception>
    public StoredObject Open(string storageKey, string key, EtcdEntry entry, JsonShape? previous = null)
    {
        bool isStale = false;
        ReadOnlyMemory<byte> value = seals?.Open(storageKey, entry.Key.Span, entry.Value, out isStale) ?? entry.Value;
        byte[]? renewed = UpstreamForm.Renewed(storageKey, value);
        ReadOnlyMemory<byte> json = renewed ?? value;
        bool isChecked = _ownWrites.Remove(key, json.Span) || previous?.Matches(json.Span) == true;
        StoredObject read = WithoutZeros(key, json.Span, isChecked ? null : Validate(storageKey, json, previous), entry.ModRevision);
        read.IsStale = isStale || renewed is not null;
        return read;
    }

    /// <returns>The value without its zeros; null if it has none.</returns>
    private static byte[]? Validate(string storageKey, ReadOnlyMemory<byte> json, JsonShape? shape)
    {
        if (shape is null)
        {
            RawJson.Validate(json.Span);
        }
        else
        {
            shape.Learn(json);
        }

        byte[]? dropped = StoredZeros.Dropped(storageKey, json.Span);
        if (dropped is not null)
        {
            shape?.Forget();
        }

        return dropped;
    }

    /// <returns>The value without its zeros; null if it has none.</returns>
    private byte[]? NoteWrite(ResourceDefinition definition, string key, byte[] value)
    {
        byte[]? dropped = StoredZeros.Dropped(definition.StorageKey, value);
        if (dropped is null)
        {
            Of(definition)._ownWrites.Add(key, value);
        }

        return dropped;
    }

    private static StoredObject WithoutZeros(string key, ReadOnlySpan<byte> value, byte[]? dropped, long revision)
    {
        StoredObject read = StoredObject.Read(key, dropped ?? value, revision);
        read.WithZeros = dropped is null ? null : value.ToArray();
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

    private async ValueTask<byte[]> EncodeAsync(ResourceDefinition definition, IndexedObject obj, CancellationToken cancellation)
    {
        IndexedObject stored = obj;
        if (definition.Custom?.Conversion is { } how && how.StoredApiVersion != definition.GroupVersionKind.ApiVersion)
        {
            List<JsonObject> converted =
                await Converter!.ConvertAsync(definition, how, [obj.EditTree()], how.StoredApiVersion, cancellation);
            stored = new IndexedObject(converted[0], IndexedObjects.AnyKind.OpenValue);
        }
        else if (definition.ToStorage is { } convert)
        {
            stored = new IndexedObject(obj.Pack(), IndexedObjects.AnyKind.OpenValue);
            convert(stored.EditTree());
        }

        return stored.Root.Field("metadata"u8).IsObject ? StoredObject.ValueOf(stored)
            : throw new StatusException(Status.InternalError("an object without metadata cannot be stored"));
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
                lease = life is { } ttl && ttl > TimeSpan.Zero ? await Of(definition).Leases.GetAsync(ttl, cancellation) : 0;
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
                // etcd lost the lease, for example by a restore from a backup: retry once with a new one.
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
                    writers?.Note(result.Revision); // Leases are skipped: nodes renew hundreds of them a second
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
            return await Of(definition)._reads.ReadAsync(range, cancellation);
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
