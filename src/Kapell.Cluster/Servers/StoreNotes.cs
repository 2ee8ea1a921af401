using System.Text;
using Kapell.Etcd.Client;

namespace Kapell.Cluster.Servers;

/// <summary>
/// Small etcd values through which the servers coordinate a task. They bypass the API server, so they stay readable while API servers
/// restart.
/// </summary>
/// <param name="prefix">The key prefix, such as <c>kapell.io/keys</c>.</param>
/// <param name="port">The store's client port on this machine.</param>
internal sealed class StoreNotes(StoreMembers members, int port, string prefix, TimeProvider time)
{
    private readonly string _local = $"https://127.0.0.1:{port}";

    /// <summary>Reads all notes, by their key without the prefix.</summary>
    /// <param name="isFresh">True for a linearizable read; false for a serializable one, which needs no quorum.</param>
    /// <exception cref="EtcdException">No member answers.</exception>
    public async Task<IReadOnlyDictionary<string, StoreNote>> ReadAsync(bool isFresh, CancellationToken stopping)
    {
        EtcdRange all = EtcdRange.Prefix(Encoding.UTF8.GetBytes(prefix)) with { Serializable = !isFresh };
        EtcdRangeResult found = await AnyAsync(s => s.RangeAsync(all, stopping), stopping);
        return found.Entries.ToDictionary(e => Encoding.UTF8.GetString(e.Key.Span)[prefix.Length..],
            static e => new StoreNote(Encoding.UTF8.GetString(e.Value.Span), e.ModRevision), StringComparer.Ordinal);
    }

    /// <param name="revision">The expected mod revision for a compare-and-swap: 0 if the note must not exist, null to write
    /// unconditionally.</param>
    /// <returns>False if another writer has changed the note.</returns>
    /// <exception cref="EtcdException">No majority answers.</exception>
    public async Task<bool> WriteAsync(string name, string text, long? revision, CancellationToken stopping)
    {
        byte[] key = KeyOf(name);
        EtcdCompare[] unchanged = revision is { } seen ? [new EtcdCompare(EtcdCompareTarget.ModRevision, key, seen)] : [];
        EtcdTxn put = new(unchanged, [new EtcdPut(key, Encoding.UTF8.GetBytes(text))], []);
        return (await AnyAsync(s => s.TxnAsync(put, stopping), stopping)).Succeeded;
    }

    /// <exception cref="EtcdException">No majority answers.</exception>
    public Task DeleteAsync(IEnumerable<string> names, CancellationToken stopping)
    {
        EtcdTxn delete = new([], [.. names.Select(n => new EtcdDelete(KeyOf(n)))], []);
        return delete.Success.Count == 0 ? Task.CompletedTask : AnyAsync(s => s.TxnAsync(delete, stopping), stopping);
    }

    private byte[] KeyOf(string name) => Encoding.UTF8.GetBytes(prefix + name);

    /// <summary>Calls the local member first, and fails over to the others if it is a learner or restarting.</summary>
    private async Task<T> AnyAsync<T>(Func<EtcdClient, Task<T>> call, CancellationToken stopping)
    {
        string[] urls = [_local, .. members.Known];
        for (int i = 0; ; i++)
        {
            await using EtcdClient store = new(members.Options([urls[i]]), time);
            try
            {
                return await call(store);
            }
            catch (EtcdException) when (i + 1 < urls.Length && !stopping.IsCancellationRequested)
            {
                // The next member may answer.
            }
        }
    }
}

/// <param name="Revision">The mod revision of the note's key.</param>
internal sealed record StoreNote(string Text, long Revision);
