using System.Text;
using Kapell.Base;
using Kapell.Mvcc;
using Xunit;

namespace Kapell.Etcd.Tests.Mvcc;

/// <summary>The store keeps similar values as deltas, which only its memory may show.</summary>
public sealed class PackedRecordTests
{
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void Every_version_reads_back_while_models_die_and_pages_move(ulong seed)
    {
        Prng prng = new(seed);
        using MvccStore store = new();
        store.Leases.Grant(7, 10, 0);
        byte[][] families = [.. ((int[])[400, 520, 700, 4000, 4100, 9000, 60_000]).Select(length => Random(prng, length))];
        Dictionary<string, (byte[] Value, long Lease)> current = [];
        for (int round = 0; round < 6; round++)
        {
            List<(string Key, long Revision, byte[] Value)> history = [];
            for (int i = 0; i < 1500; i++)
            {
                int family = prng.NextInt(0, families.Length);
                string key = $"/pods/{new string('f', family * 30)}-{prng.NextInt(0, 100)}";
                byte[] value = prng.Chance(0.2) ? Random(prng, families[family].Length) : Edited(prng, families[family]);
                current[key] = (value, prng.Chance(0.3) ? 7 : 0);
                Put(store, key, value, current[key].Lease);
                history.Add((key, store.Revision, value));
                store.Maintain(2);
            }

            Assert.All(history, version => Assert.True(Read(store, version.Key, version.Revision).Value.SequenceEqual(version.Value)));
            using MvccStore loaded = CheckpointLoader.Load(new MemoryStream(CheckpointBytes.Of(store)));
            Assert.Equal(StoreHash.Compute(store, store.Revision), StoreHash.Compute(loaded, store.Revision));
            Assert.Equal(store.MeasureUsage().Data, loaded.MeasureUsage().Data);
            Assert.True(loaded.SavedBytes > 0);
            store.Compact(store.Revision);
        }

        Put(store, "large", new byte[3 << 20], 0);
        store.CompactWhole();
        foreach ((string key, (byte[] value, long lease)) in current)
        {
            KeyValueRecord record = Read(store, key, 0);
            KeyValueRecord keyOnly = KeyValueRecord.Parse((byte[])[.. record.BeforeValue, .. record.AfterValue]);
            Assert.True(record.Value.SequenceEqual(value));
            Assert.Equal((key, lease, 0), (Encoding.ASCII.GetString(keyOnly.Key), keyOnly.Lease, keyOnly.Value.Length));
        }

        store.BeginWrite();
        store.DeleteRange([0], [0], null);
        store.EndWrite();
        store.CompactWhole();
        Assert.Equal(0, store.SavedBytes);
    }

    [Fact]
    public void Similar_values_take_a_fraction_of_the_memory_and_count_whole_towards_the_quota()
    {
        Prng prng = new(1);
        using MvccStore similar = new(), unlike = new();
        byte[] pod = Random(prng, 4000);
        for (int i = 0; i < 3000; i++)
        {
            byte[] value = i < 100 ? Random(prng, 4000) : Edited(prng, pod); // packing resumes after values that do not pack
            Put(similar, $"/pods/web-{i % 1000}", value, 0);
            Put(unlike, $"/pods/web-{i % 1000}", Random(prng, value.Length), 0);
        }

        Assert.Equal((unlike.LiveBytes, unlike.MeasureUsage()), (similar.LiveBytes, similar.MeasureUsage()));
        Assert.Equal(0, unlike.SavedBytes);
        Assert.InRange(similar.LiveBytes - similar.SavedBytes, 1, similar.LiveBytes / 6);
    }

    [Fact]
    public void A_packed_record_is_compared_and_sent_without_an_allocation()
    {
        using MvccStore store = new();
        byte[] value = Random(new Prng(1), 4000), sent = new byte[5000];
        Put(store, "a", value, 0);
        Put(store, "a", value, 0);
        Assert.True(store.TryGet("a"u8, 0, out RecordAddress address) && store.SavedBytes > 0);

        long before = GC.GetAllocatedBytesForCurrentThread();
        long version = store.Read(address).Version;
        store.CopyTo(address, sent);
        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, 0, value.Length - 1);
        Assert.Equal(2, version);
        Assert.Equal(value, KeyValueRecord.Parse(sent.AsSpan(0, store.LengthOf(address))).Value);
    }

    private static byte[] Random(Prng prng, int length) => prng.Fill(new byte[length]);

    /// <summary>Replaces, inserts and removes a few bytes at three places.</summary>
    private static byte[] Edited(Prng prng, byte[] value)
    {
        for (int i = 0; i < 3; i++)
        {
            int at = prng.NextInt(0, value.Length + 1), end = Math.Min(value.Length, at + prng.NextInt(0, 20));
            value = [.. value.AsSpan(0, at), .. Random(prng, prng.NextInt(0, 20)), .. value.AsSpan(end)];
        }

        return value;
    }

    private static void Put(MvccStore store, string key, byte[] value, long lease)
    {
        store.BeginWrite();
        store.Put(Encoding.ASCII.GetBytes(key), value, lease);
        store.EndWrite();
    }

    private static KeyValueRecord Read(MvccStore store, string key, long revision)
    {
        Assert.True(store.TryGet(Encoding.ASCII.GetBytes(key), revision, out RecordAddress address));
        return store.Read(address);
    }
}
