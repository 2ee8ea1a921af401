using Kapell.Base;
using Kapell.Mvcc;
using Xunit;

namespace Kapell.Etcd.Tests.Mvcc;

/// <summary>
/// The kernel zeroes memory on first touch, which takes milliseconds for a huge page. The thread that serves requests must not wait for
/// that, so pages are prepared in the background.
/// </summary>
public sealed class SparePagesTests
{
    private const int Keys = 200_000;
    private const int WritesARound = 1_000;
    private const int RoundsUntilSteady = 100; // Dead records are not reclaimed until they reach 64 MiB.
    private const int Rounds = 30;

    [Fact]
    public void A_growing_store_prepares_new_pages_and_an_overwritten_store_reuses_pages()
    {
        int pieces = 0;
        using MvccStore store = new(work =>
        {
            // Run synchronously, so that the count is deterministic.
            pieces++;
            work();
            return Task.CompletedTask;
        });
        byte[] value = new byte[1000];
        for (int key = 0; key < Keys; key++)
        {
            store.PutNumber(key, new Prng((ulong)key).Fill(value));
        }

        Assert.InRange(pieces, 10, int.MaxValue);
        Prng prng = new(5);
        for (int round = 0; round < RoundsUntilSteady; round++)
        {
            Overwrite(store, prng, value);
        }

        (int before, long held) = (pieces, store.AllocatedBytes);
        for (int round = 0; round < Rounds; round++)
        {
            Overwrite(store, prng, value);
        }

        // Pages are reused although the rounds wrote 15 pages of new records and several times as many of moved records.
        Assert.InRange(pieces - before, 0, 3);
        Assert.InRange(store.AllocatedBytes, 1, held + (8 << 20));
    }

    [Fact]
    public void An_emptied_store_holds_no_spare_pages()
    {
        using MvccStore store = new(Task.Run);
        byte[] value = new byte[1000];
        for (int key = 0; key < Keys; key++)
        {
            store.PutNumber(key, new Prng((ulong)key).Fill(value));
        }

        store.BeginWrite();
        store.DeleteRange(NumberedKeys.Key(0), NumberedKeys.Key(Keys), deleted: null);
        store.EndWrite();
        store.CompactWhole();
        Assert.InRange(store.AllocatedBytes, 0, 12 << 20);
    }

    private static void Overwrite(MvccStore store, Prng prng, byte[] value)
    {
        for (int i = 0; i < WritesARound; i++)
        {
            store.PutNumber(prng.NextInt(0, Keys), new Prng((ulong)store.Revision).Fill(value));
        }

        store.CompactWhole();
    }
}
