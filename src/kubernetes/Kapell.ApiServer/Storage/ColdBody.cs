using System.Buffers;
using Kapell.Machinery;

namespace Kapell.ApiServer.Storage;

/// <summary>
/// The way back to a Secret or ConfigMap of which the cache holds only an outline: the object with empty values. Selectors, tables and
/// metadata need no more than that. Thread-safe.
/// </summary>
/// <param name="followed">Returns a revision up to which <see cref="Replaced"/> would have been called.</param>
internal sealed class ColdBody(EtcdStorage storage, string storageKey, StoredObject whole, Func<long> followed)
{
    private const int BytesMin = 4 << 10;

    private readonly (string Key, long Revision) _version = (whole.Key, whole.Revision);
    private readonly WeakReference<StoredObject> _recent = new(whole); // so that the watchers of one event share it
    private long _replacedAt;

    public static bool IsFor(string storageKey) => storageKey is "secrets" or "configmaps";

    /// <summary>Returns the outline of an object, or the object itself if its values are small.</summary>
    public static StoredObject Evict(EtcdStorage storage, string storageKey, StoredObject whole, Func<long> followed)
    {
        if (!IsFor(storageKey) || whole.Outline.Length < BytesMin || whole.Cold is not null)
        {
            return whole;
        }

        return whole.WithoutValues(new ColdBody(storage, storageKey, whole, followed));
    }

    /// <summary>Copies an object's JSON with empty strings for the values of its data.</summary>
    /// <param name="position">An offset outside of these values, which is moved along.</param>
    public static byte[] OutlineOf(ReadOnlySpan<byte> json, ref int position)
    {
        ArrayBufferWriter<byte> outline = new();
        (int copied, int original) = (0, position);
        for (RawJson field = new(json); field.MoveNext();)
        {
            bool hasValues = (field.Name.SequenceEqual("data"u8) || field.Name.SequenceEqual("binaryData"u8)) && field.Value[0] == '{';
            for (RawJson entry = new(hasValues ? field.Value : "{}"u8); entry.MoveNext();)
            {
                outline.Write(json[copied..(field.ValueStart + entry.ValueStart)]);
                outline.Write("\"\""u8);
                copied = field.ValueStart + entry.End;
                position -= copied <= original ? entry.Value.Length - 2 : 0;
            }
        }

        outline.Write(json[copied..]);
        return outline.WrittenSpan.ToArray();
    }

    /// <summary>Records the revision that has changed or deleted the object.</summary>
    public void Replaced(long revision) => Volatile.Write(ref _replacedAt, revision);

    /// <exception cref="StatusException">410: the store has compacted this version. Others: it did not answer.</exception>
    public async Task<StoredObject> LoadAsync(CancellationToken cancellation)
    {
        if (_recent.TryGetTarget(out StoredObject? known))
        {
            return known;
        }

        StoredObject? found = Volatile.Read(ref _replacedAt) > 0 ? null
            : await storage.GetAtAsync(storageKey, _version.Key, revision: 0, cancellation);
        if (found?.Revision != _version.Revision)
        {
            // The object's own revision is usually compacted, so ask for the last one at which it is known to be current.
            long seen = Math.Max(followed(), _version.Revision);
            long replacedAt = Volatile.Read(ref _replacedAt);
            found = await storage.GetAtAsync(storageKey, _version.Key, replacedAt > 0 ? replacedAt - 1 : seen, cancellation);
        }

        if (found is null || found.Revision != _version.Revision)
        {
            throw new StatusException(Status.Expired($"too old resource version: {_version.Revision} of {storageKey} \"{_version.Key}\""));
        }

        _recent.SetTarget(found);
        return found;
    }
}
