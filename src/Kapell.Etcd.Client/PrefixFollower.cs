using System.Collections.Immutable;
using System.Runtime.CompilerServices;
using System.Text;

namespace Kapell.Etcd.Client;

/// <summary>List and watch: yields the keys below a prefix after each change, and lists again when the watch is compacted.</summary>
internal static class PrefixFollower
{
    private const int PageSize = 1000;
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(500);

    /// <summary>The first list throws if the store is unreachable. Later outages are waited out; refusals are thrown.</summary>
    public static async IAsyncEnumerable<EtcdSnapshot> FollowAsync(IEtcdClient client, string prefix, TimeProvider time,
        [EnumeratorCancellation] CancellationToken cancellation)
    {
        for (bool isFirst = true; ; isFirst = false)
        {
            ImmutableSortedDictionary<string, EtcdEntry>.Builder entries =
                ImmutableSortedDictionary.CreateBuilder<string, EtcdEntry>(StringComparer.Ordinal);
            long revision;
            try
            {
                revision = await ListAsync(client, prefix, entries, cancellation);
            }
            catch (EtcdException e) when (e.Kind == EtcdErrorKind.Compacted
                || (!isFirst && (e.IsOfMember || e.Kind == EtcdErrorKind.TooManyRequests)))
            {
                await Task.Delay(RetryPause, time, cancellation);
                continue;
            }

            yield return new EtcdSnapshot(entries.ToImmutable(), revision);
            await using IEtcdWatch watch = client.Watch(Encoding.UTF8.GetBytes(prefix), revision + 1, progressNotify: true);
            await using IAsyncEnumerator<EtcdWatchBatch> batches = watch.ReadAllAsync(cancellation).GetAsyncEnumerator(cancellation);
            while (await NextAsync(batches))
            {
                foreach (EtcdEvent change in batches.Current.Events)
                {
                    entries.Remove(change.Entry.KeyText());
                    if (!change.IsDelete)
                    {
                        entries.Add(change.Entry.KeyText(), change.Entry);
                    }
                }

                if (!batches.Current.IsProgress)
                {
                    yield return new EtcdSnapshot(entries.ToImmutable(), batches.Current.Revision);
                }
            }
        }
    }

    /// <summary>Advances the watch. Returns false if the revisions that it needs have been compacted.</summary>
    private static async Task<bool> NextAsync(IAsyncEnumerator<EtcdWatchBatch> batches)
    {
        try
        {
            return await batches.MoveNextAsync();
        }
        catch (EtcdException e) when (e.Kind == EtcdErrorKind.Compacted)
        {
            return false;
        }
    }

    /// <summary>Reads page by page, all at the revision of the first page, and returns that revision.</summary>
    private static async Task<long> ListAsync(IEtcdClient client, string prefix, IDictionary<string, EtcdEntry> entries,
        CancellationToken cancellation)
    {
        EtcdRange range = new EtcdKey(prefix).GetPrefix().Range with { Limit = PageSize };
        while (true)
        {
            EtcdRangeResult page = await client.RangeAsync(range, cancellation);
            long revision = range.Revision == 0 ? page.Revision : range.Revision;
            foreach (EtcdEntry entry in page.Entries)
            {
                entries[entry.KeyText()] = entry;
            }

            if (!page.More)
            {
                return revision;
            }

            range = range with { Key = (byte[])[.. page.Entries[^1].Key.Span, 0], Revision = revision };
        }
    }
}
