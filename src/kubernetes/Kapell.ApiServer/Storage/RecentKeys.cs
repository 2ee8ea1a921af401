using Kapell.Etcd.Client;

namespace Kapell.ApiServer.Storage;

/// <summary>
/// The last changes that a watch of the store has delivered. A store that was restored from a backup keeps its cluster id and may have
/// any revision by now, so only its content shows whether the watch may resume. Not thread-safe.
/// </summary>
/// <param name="prefix">The server's key prefix. Its etcd user may have no right to read other keys.</param>
internal sealed class RecentKeys(IEtcdClient etcd, byte[] prefix)
{
    private const int ChangesMax = 8;
    private readonly Queue<Change> _changes = new();
    private Change? _lastPut; // deletions alone prove little: a restored store may never have had those keys

    public void Clear()
    {
        _changes.Clear();
        _lastPut = null;
    }

    public void Add(EtcdEntry entry, bool isDelete)
    {
        if (_changes.Count == ChangesMax)
        {
            _changes.Dequeue();
        }

        Change change = new(entry.Key, isDelete ? 0 : entry.ModRevision, entry.Value);
        _changes.Enqueue(change);
        _lastPut = !isDelete ? change : _lastPut?.Key.Span.SequenceEqual(entry.Key.Span) == true ? null : _lastPut;
    }

    /// <summary>True if the store has the revision, and at it each key as its last change left it.</summary>
    /// <exception cref="EtcdException">The store did not answer, or has compacted the revision.</exception>
    public async Task<bool> MatchesStoreAsync(long revision, CancellationToken cancellation)
    {
        try
        {
            await etcd.RangeAsync(new EtcdRange(prefix) { Revision = revision, CountOnly = true }, cancellation);
            IEnumerable<Change> newestFirst = _changes.Reverse().Concat(_lastPut is { } put ? [put] : []);
            foreach (Change change in newestFirst.DistinctBy(static c => Convert.ToHexString(c.Key.Span)))
            {
                if (!await IsInStoreAsync(change, revision, cancellation))
                {
                    return false;
                }
            }

            return true;
        }
        catch (EtcdException e) when (e.Kind == EtcdErrorKind.FutureRevision)
        {
            return false;
        }
    }

    /// <summary>Compares only the revisions if the value is damaged now, or was when the change was seen.</summary>
    private async Task<bool> IsInStoreAsync(Change change, long revision, CancellationToken cancellation)
    {
        EtcdRange range = new(change.Key) { Revision = revision, KeysOnly = change.Value.IsEmpty };
        try
        {
            return (await etcd.RangeAsync(range, cancellation)).Entries is [var entry]
                ? entry.ModRevision == change.Revision && entry.Value.Span.SequenceEqual(change.Value.Span) : change.Revision == 0;
        }
        catch (EtcdException e) when (e.IsOfDamagedValue && !range.KeysOnly)
        {
            return await IsInStoreAsync(change with { Value = default }, revision, cancellation);
        }
    }

    /// <param name="Revision">0 for a deletion.</param>
    private readonly record struct Change(ReadOnlyMemory<byte> Key, long Revision, ReadOnlyMemory<byte> Value);
}
