using System.Buffers.Binary;
using Kapell.Base;
using Kapell.Mvcc;
using Xunit;

namespace Kapell.Etcd.Tests.Mvcc;

/// <summary>Tests a checkpoint so large that the loader prepares memory pages on a background thread.</summary>
public sealed class LargeCheckpointTests
{
    private const int Keys = 24_000;
    private const int ValueBytes = 4_000;

    [Fact]
    public void Loading_with_a_background_thread_yields_the_same_store()
    {
        using MvccStore store = Fill();
        byte[] bytes = CheckpointBytes.Of(store);
        int pieces = 0;
        using MvccStore alone = CheckpointLoader.Load(new MemoryStream(bytes));
        using MvccStore beside = CheckpointLoader.Load(new MemoryStream(bytes), work =>
        {
            Interlocked.Increment(ref pieces);
            return Task.Run(work);
        });

        // Pages that were prepared but not needed are freed.
        Assert.Equal(alone.AllocatedBytes, beside.AllocatedBytes);
        Assert.NotEqual(0, pieces);
        byte[] key = new byte[4];
        for (int i = 0; i < Keys; i++)
        {
            BinaryPrimitives.WriteInt32BigEndian(key, i);
            Assert.True(beside.TryGet(key, beside.Revision, out RecordAddress at));
            Assert.Equal(Value(i), beside.Read(at).Value);
        }
    }

    [Fact]
    public void A_truncated_checkpoint_is_refused_while_pages_are_being_prepared()
    {
        using MvccStore store = Fill();
        byte[] bytes = CheckpointBytes.Of(store);
        MemoryStream cut = new(bytes, 0, bytes.Length - 100);
        Assert.Throws<InvalidDataException>(() => CheckpointLoader.Load(cut, Task.Run));
    }

    private static MvccStore Fill()
    {
        MvccStore store = new();
        byte[] key = new byte[4];
        for (int i = 0; i < Keys; i++)
        {
            BinaryPrimitives.WriteInt32BigEndian(key, i);
            store.BeginWrite();
            store.Put(key, Value(i), 0);
            store.EndWrite();
        }

        return store;
    }

    private static byte[] Value(int of) => new Prng((ulong)of).Fill(new byte[ValueBytes]);
}
