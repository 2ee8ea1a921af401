using System.Runtime.CompilerServices;

namespace Kapell.Etcd.Client;

/// <summary>Reads, writes and transactions with keys and values as UTF-8 text. Failures are <see cref="EtcdException"/>s.</summary>
public static class EtcdClientExtensions
{
    /// <summary>Reads a key. Returns null if it does not exist.</summary>
    public static async Task<EtcdEntry?> GetAsync(this IEtcdClient client, string key, CancellationToken cancellation = default)
    {
        ArgumentNullException.ThrowIfNull(client);
        ArgumentNullException.ThrowIfNull(key);
        return (await client.RangeAsync(new EtcdKey(key).Get().Range, cancellation)
            .ConfigureAwait(false)).Entries is [EtcdEntry entry] ? entry : null;
    }

    /// <summary>Reads all keys that begin with a prefix, in the order of their bytes.</summary>
    public static async Task<IReadOnlyList<EtcdEntry>> GetPrefixAsync(this IEtcdClient client, string prefix,
        CancellationToken cancellation = default)
    {
        ArgumentNullException.ThrowIfNull(client);
        ArgumentNullException.ThrowIfNull(prefix);
        return (await client.RangeAsync(new EtcdKey(prefix).GetPrefix().Range, cancellation).ConfigureAwait(false)).Entries;
    }

    /// <summary>Writes a key without a lease, and returns the store's revision after the write.</summary>
    [OverloadResolutionPriority(-1)]
    public static Task<long> PutAsync(this IEtcdClient client, string key, string value, CancellationToken cancellation) =>
        client.PutAsync(key, value, 0, cancellation);

    /// <summary>Writes a key, and returns the store's revision after the write.</summary>
    /// <param name="lease">The id of a lease whose end deletes the key; 0 for none.</param>
    public static async Task<long> PutAsync(this IEtcdClient client, string key, string value, long lease = 0,
        CancellationToken cancellation = default)
    {
        ArgumentNullException.ThrowIfNull(key);
        return (await client.If().Then(new EtcdKey(key).Put(value, lease)).CommitAsync(cancellation).ConfigureAwait(false)).Revision;
    }

    /// <summary>Deletes a key. Returns false if it did not exist.</summary>
    public static async Task<bool> DeleteAsync(this IEtcdClient client, string key, CancellationToken cancellation = default)
    {
        ArgumentNullException.ThrowIfNull(key);
        return (await client.If().Then(new EtcdKey(key).Delete()).CommitAsync(cancellation).ConfigureAwait(false)).Deleted > 0;
    }

    /// <summary>Deletes all keys that begin with a prefix, and returns their number. The store refuses an empty prefix.</summary>
    public static async Task<long> DeletePrefixAsync(this IEtcdClient client, string prefix, CancellationToken cancellation = default)
    {
        ArgumentNullException.ThrowIfNull(prefix);
        return (await client.If().Then(new EtcdKey(prefix).DeletePrefix()).CommitAsync(cancellation).ConfigureAwait(false)).Deleted;
    }

    /// <summary>Begins a transaction with conditions that must all hold: <c>If(key.IsMissing()).Then(key.Put("x"))</c>.</summary>
    public static EtcdTxnBuilder If(this IEtcdClient client, params IEnumerable<EtcdCompare> conditions)
    {
        ArgumentNullException.ThrowIfNull(client);
        ArgumentNullException.ThrowIfNull(conditions);
        return new(client, new EtcdTxn([.. conditions], [], []));
    }
}
