using System.Collections.Immutable;
using System.Runtime.CompilerServices;
using System.Text;

namespace Kapell.Etcd.Client;

/// <summary>List and watch: yields the keys below a prefix after each change, and lists again whenever the watch breaks.</summary>
/// <remarks>
/// Resuming the watch would be cheaper, but the next connection may reach a replaced or restored store. Such a store can have the same
/// cluster id and any revision, so nothing but a list shows its content.
/// </remarks>
internal static class PrefixFollower
{
    private const int PageSize = 1000;
    private static readonly TimeSpan RelistPauseMin = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan RelistPauseMax = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(500);

    /// <summary>The first list throws if the store is unreachable. Later outages are waited out; refusals are thrown.</summary>
    public static async IAsyncEnumerable<EtcdSnapshot> FollowAsync(EtcdClient client, string prefix,
        [EnumeratorCancellation] CancellationToken cancellation)
    {
        TimeSpan pause = RelistPauseMin;
        for (bool isFirst = true; ; isFirst = false)
        {
            ImmutableSortedDictionary<string, EtcdEntry>.Builder entries =
                ImmutableSortedDictionary.CreateBuilder<string, EtcdEntry>(StringComparer.Ordinal);
            long revision;
            try
            {
                revision = await ListAsync(client, prefix, 0, e => entries[e.KeyText()] = e, cancellation).ConfigureAwait(false);
            }
            catch (EtcdException e) when (e.Kind == EtcdErrorKind.Compacted
                || (!isFirst && (e.IsOfMember || e.Kind == EtcdErrorKind.TooManyRequests)))
            {
                await Task.Delay(RetryPause, client.Time, cancellation).ConfigureAwait(false);
                continue;
            }

            yield return new EtcdSnapshot(entries.ToImmutable(), revision);
            using EtcdWatch watch = client.WatchOnce(Encoding.UTF8.GetBytes(prefix), revision + 1);
            IAsyncEnumerator<EtcdWatchBatch> batches = watch.ReadAllAsync(cancellation).GetAsyncEnumerator(cancellation);
            await using ConfiguredAsyncDisposable disposal = batches.ConfigureAwait(false);
            bool isWatching = await NextAsync(batches).ConfigureAwait(false)
                && await IsSameStoreAsync(client, prefix, revision, entries, cancellation).ConfigureAwait(false);
            while (isWatching && await NextAsync(batches).ConfigureAwait(false))
            {
                pause = RelistPauseMin;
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

            await Task.Delay(pause, client.Time, cancellation).ConfigureAwait(false);
            pause = pause * 2 < RelistPauseMax ? pause * 2 : RelistPauseMax;
        }
    }

    /// <summary>Returns the first snapshot that satisfies a condition. LINQ's FirstAsync would capture the caller's context.</summary>
    public static async Task<EtcdSnapshot> UntilAsync(this IAsyncEnumerable<EtcdSnapshot> snapshots, Func<EtcdSnapshot, bool> holds)
    {
        await foreach (EtcdSnapshot snapshot in snapshots.ConfigureAwait(false))
        {
            if (holds(snapshot))
            {
                return snapshot;
            }
        }

        throw new System.Diagnostics.UnreachableException("following a prefix ends only with an exception");
    }

    /// <summary>Advances the watch. Returns false if it has broken, or the revisions that it needs have been compacted.</summary>
    private static async Task<bool> NextAsync(IAsyncEnumerator<EtcdWatchBatch> batches)
    {
        try
        {
            return await batches.MoveNextAsync().ConfigureAwait(false);
        }
        catch (EtcdException e) when (e.Kind is EtcdErrorKind.Compacted or EtcdErrorKind.Unavailable)
        {
            return false;
        }
    }

    /// <summary>
    /// Repeats a list once its watch is created, because the store may have been replaced in between. A later replacement breaks the watch.
    /// </summary>
    private static async Task<bool> IsSameStoreAsync(EtcdClient client, string prefix, long revision,
        IReadOnlyDictionary<string, EtcdEntry> listed, CancellationToken cancellation)
    {
        Dictionary<string, bool> matches = new(StringComparer.Ordinal);
        try
        {
            await ListAsync(client, prefix, revision, e => matches[e.KeyText()] = listed.TryGetValue(e.KeyText(), out EtcdEntry known)
                && (known.CreateRevision, known.ModRevision, known.Lease) == (e.CreateRevision, e.ModRevision, e.Lease)
                && known.Value.Span.SequenceEqual(e.Value.Span), cancellation).ConfigureAwait(false);
        }
        catch (EtcdException)
        {
            // The revision is compacted or does not exist, or the store is down. If the failure lasts, the next list reports it.
            return false;
        }

        return matches.Count == listed.Count && !matches.ContainsValue(false);
    }

    /// <summary>Reads page by page, all at one revision, and returns that revision.</summary>
    /// <param name="at">The revision; 0 for the current one.</param>
    private static async Task<long> ListAsync(EtcdClient client, string prefix, long at, Action<EtcdEntry> take,
        CancellationToken cancellation)
    {
        EtcdRange range = new EtcdKey(prefix).GetPrefix().Range with { Limit = PageSize, Revision = at };
        while (true)
        {
            EtcdRangeResult page = await client.RangeAsync(range, cancellation).ConfigureAwait(false);
            long revision = range.Revision == 0 ? page.Revision : range.Revision;
            foreach (EtcdEntry entry in page.Entries)
            {
                take(entry);
            }

            if (!page.More)
            {
                return revision;
            }

            range = range with { Key = (byte[])[.. page.Entries[^1].Key.Span, 0], Revision = revision };
        }
    }
}
