using Kapell.Base;
using Kapell.Mvcc;
using Xunit;

namespace Kapell.Etcd.Tests.Mvcc;

/// <summary>
/// Tests an export with more keys than fit into one internal chunk; <see cref="StoreModelTests"/> checks the content of small exports.
/// </summary>
public sealed class RevisionSourceTests
{
    private const int Keys = 140_000;

    [Fact]
    public void Records_older_than_the_change_log_are_exported_in_revision_order()
    {
        using MvccStore store = Fill();
        RevisionSource source = store.BeginRevisions();
        source.Find(static work => work(), 4096, CancellationToken.None);
        List<long> revisions = [];
        while (source.Next((RevisionKey key, in KeyValueRecord _) => revisions.Add(key.Main), 4096))
        {
        }

        source.Dispose();
        source.End();

        // Every second key was written twice, and its first revision is compacted.
        Assert.Equal(Keys, revisions.Count);
        Assert.Equal(revisions.Order(), revisions);
        Assert.Equal(Keys, revisions.Distinct().Count());
        Assert.Equal(store.Revision, revisions[^1]);
    }

    [Fact]
    public void Reading_a_disposed_source_throws()
    {
        using MvccStore store = new();
        store.PutNumber(1, [1]);
        RevisionSource source = store.BeginRevisions();
        source.Find(static work => work(), 40, CancellationToken.None);
        source.Dispose();
        source.Dispose();
        Assert.Throws<InvariantBrokenException>(() => source.Next(static (RevisionKey _, in KeyValueRecord _) => { }, 40));
        source.End();
    }

    private static MvccStore Fill()
    {
        MvccStore store = new();
        int[] numbers = [.. Enumerable.Range(0, Keys)];
        Prng random = new(1);
        for (int i = Keys - 1; i > 0; i--)
        {
            int other = random.NextInt(0, i + 1);
            (numbers[i], numbers[other]) = (numbers[other], numbers[i]);
        }

        Array.ForEach(numbers, n => store.PutNumber(n, [1]));
        Array.ForEach(numbers, n =>
        {
            if (n % 2 == 0)
            {
                store.PutNumber(n, [2]);
            }
        });
        store.CompactWhole();
        return store;
    }
}
