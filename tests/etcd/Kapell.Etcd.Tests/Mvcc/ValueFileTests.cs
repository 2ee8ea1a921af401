using System.Text;
using Kapell.Base;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.DataDirectory;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Replica.Machine;
using Kapell.Mvcc;
using Kapell.Mvcc.Values;
using Kapell.Raft;
using Kapell.Storage;
using Kapell.Storage.Checkpoints;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Etcd.Tests.Mvcc;

/// <summary>Compares a store whose values are in small files with one that holds the same history in memory.</summary>
public sealed class ValueFileTests : IDisposable
{
    private const string Folder = "/snap";

    private readonly MemoryDisk _disk = new(new Prng(1));
    private readonly MvccStore _twin = new();
    private readonly List<string> _damages = [];
    private Prng _random = new(1);
    private ValueFolder _values;
    private MvccStore _store;
    private ulong _index;

    public ValueFileTests()
    {
        _values = NewFolder(memoryBytes: 0);
        _store = new MvccStore(null, _values);
    }

    private string[] Files => [.. _disk.Paths.Where(static path => path.Contains(".values", StringComparison.Ordinal))];

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void Any_history_reads_hashes_and_is_sent_as_from_memory(ulong seed)
    {
        _random = new Prng(seed);
        for (int round = 0; round < 30; round++)
        {
            for (int i = _random.NextInt(0, 200); i > 0; i--)
            {
                Write(_random.NextInt(0, 80), _random.Chance(0.2) ? null : _random.NextInt(0, _random.Chance(0.05) ? 20_000 : 400));
                _store.Maintain(_random.NextInt(1, 4));
            }

            Compact(back: _random.NextInt(0, 150), steps: _random.NextInt(0, 100));
            AssertSameAsTwin();
            if (_random.Chance(0.5))
            {
                Checkpoint();
                using MvccStore received = CheckpointContent.Read(new MemoryStream(Export())).Store;
                Assert.Equal(Summary(_twin), Summary(received));
                _disk.Crash(CrashMode.Garbled);
                Restart(memoryBytes: _random.Chance(0.3) ? long.MaxValue : _random.NextInt(0, 100_000));
                AssertSameAsTwin();
            }
        }

        Assert.Empty(_damages);
    }

    [Fact]
    public void Memory_and_checkpoint_follow_the_keys_and_a_start_reads_no_value()
    {
        Fill(keys: 200, bytes: 10_000);
        Assert.InRange(Checkpoint().FileBytes, 1, 20_000);
        Assert.InRange(_store.LiveBytes - _store.SavedBytes, 1, 40_000);
        Restart(memoryBytes: 0);
        Assert.Equal(0, _store.Values!.Calls.Begun);
        AssertSameAsTwin();
    }

    [Fact]
    public void A_store_that_outgrows_its_memory_moves_the_older_values_too()
    {
        Checkpoint();
        Restart(memoryBytes: 8 << 20);
        Fill(keys: 100, bytes: 100_000);
        Compact();
        Assert.InRange(_store.LiveBytes - _store.SavedBytes, 1, 2 << 20);
        AssertSameAsTwin();
    }

    [Fact]
    public void A_compaction_and_a_checkpoint_give_back_the_space_of_scattered_deletions()
    {
        Fill(keys: 1000, bytes: 1000);
        Checkpoint();
        foreach (int key in Enumerable.Range(0, 1000).Where(static key => key % 10 != 0))
        {
            Write(key, bytes: null);
        }

        Compact();
        Assert.InRange(_values.UnusedBytes, 1_000_000, 1_100_000);
        Checkpoint();
        Assert.InRange(Files.Sum(file => _disk.Content(file).Length), 100_000, 110_000);
        Assert.Equal(0, _values.UnusedBytes);
        AssertSameAsTwin();
    }

    [Fact]
    public void With_enough_memory_a_store_returns_to_the_format_of_earlier_releases()
    {
        Fill(keys: 100, bytes: 1000);
        Checkpoint();
        Assert.Equal(FileOfTwin(), Export());
        Restart(memoryBytes: long.MaxValue);
        byte[] written = _disk.Content(Checkpoint().Path);
        Assert.Equal(FileOfTwin(), ContentOf(written));
        Assert.Single(_disk.List(Folder));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(long.MaxValue)]
    public void A_damaged_value_is_never_served_costs_only_its_key_and_leaves_with_it(long memoryBytes)
    {
        Fill(keys: 100, bytes: 1000);
        Checkpoint();
        byte[] content = _disk.Content(Files[0]);
        content[500] ^= 1;
        _disk.Overwrite(Files[0], content);
        Restart(memoryBytes);
        for (int key = 1; key < 90; key++)
        {
            Write(key, bytes: null);
        }

        Compact();
        Assert.Contains("\"k0\" does not match its checksum", Assert.Throws<DamagedValueException>(() => Read(_store, 0)).Message);
        Assert.Throws<DamagedValueException>(Export);
        Assert.Equal(Read(_twin, 99), Read(_store, 99));
        Assert.Single(_store.Values!.Damages);
        Assert.True(_store.TryGet("k0"u8, 0, out RecordAddress damaged));
        Assert.True(_store.Read(damaged).HasValue(Read(_twin, 0)));
        Assert.False(_store.Read(damaged).HasValue(new byte[1000]));

        Write(0, bytes: 1000);
        Compact();
        Assert.Empty(_store.Values.Damages);
        AssertSameAsTwin();
    }

    [Fact]
    public void A_start_without_a_value_file_is_refused_and_deletes_no_other()
    {
        Fill(keys: 100, bytes: 1000);
        Checkpoint();
        string[] all = Files;
        _disk.Delete(all[0]);
        Assert.Equal(all[0], Assert.Throws<CorruptLogException>(() => Restart(memoryBytes: 0)).File);
        Assert.Equal(all[1..], Files);
    }

    [Fact]
    public void A_start_deletes_the_files_of_a_checkpoint_that_was_never_committed()
    {
        Checkpoint();
        Fill(keys: 100, bytes: 1000);
        _store.BeginLocalCheckpoint().PublishFiles();
        Restart(memoryBytes: 0);
        Assert.Empty(Files);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_full_disk_or_a_defragmentation_also_frees_files_that_are_mostly_live(bool isFull)
    {
        Fill(keys: 1000, bytes: 1000);
        _disk.CapacityBytes = isFull ? 1_500_000 : long.MaxValue;
        for (int key = 0; key < 1000; key += 3)
        {
            Write(key, bytes: null);
        }

        for (int round = 0; round < 10; round++)
        {
            Compact(steps: 1000);
            _store.Values!.IsDefragmenting = !isFull;
            Checkpoint();
        }

        Assert.InRange(_store.Values!.FileBytes, 660_000, 700_000);
        AssertSameAsTwin();
    }

    [Fact]
    public void A_sort_by_value_is_refused_before_it_reads_more_than_a_request_may()
    {
        Fill(keys: 17, bytes: 1 << 20);
        long calls = _store.Values!.Calls.Begun;
        Assert.Throws<ValueReadException>(() => Summary(_store));
        Assert.Equal(calls, _store.Values.Calls.Begun);
    }

    [Fact]
    public void A_failed_fsync_is_not_retried()
    {
        Fill(keys: 10, bytes: 1000);
        _disk.FailFlushes = true;
        Assert.Throws<DiskFailedException>(Checkpoint);
        _disk.FailFlushes = false;
        Assert.Throws<DiskFailedException>(Checkpoint);
    }

    [Fact]
    public void A_deferred_read_keeps_its_file_through_a_compaction()
    {
        Fill(keys: 1, bytes: 1000);
        Checkpoint();
        Assert.True(_store.TryGet("k0"u8, 0, out RecordAddress address));
        byte[] expected = _store.ReadBytes(address).ToArray(), read = new byte[expected.Length];
        using (DeferredReads reads = new())
        {
            _store.Defer(address, reads, at: 0);
            Write(0, bytes: null);
            Compact();
            Checkpoint();
            Assert.Single(Files);
            reads.ReadInto(read, CancellationToken.None);
        }

        Checkpoint();
        Assert.Equal(expected, read);
        Assert.Empty(Files);
    }

    [Fact]
    public void Heartbeats_are_repeated_only_while_a_value_file_stalls_the_turn_and_not_forever()
    {
        Fill(keys: 10, bytes: 1000);
        FakeTimeProvider time = new();
        List<TimeSpan> reported = [];
        using HeartbeatRepeater repeater = new(new NoPeers(), TimeSpan.FromMilliseconds(100), time) { GaveUp = reported.Add };
        Heartbeat heartbeat = new(new MemberId(1), new MemberId(2), new Term(3), new LogIndex(4), 5);
        repeater.Ticked(_store.Values);
        repeater.Send([heartbeat]);
        time.Advance(TimeSpan.FromSeconds(1));
        Assert.Empty(repeater.Due());
        Read(_store, 0);
        Assert.Equal([heartbeat], repeater.Due());
        time.Advance(TimeSpan.FromMilliseconds(ReplicaTurns.RequestMilliseconds));
        Assert.Empty(repeater.Due());
        Assert.Empty(repeater.Due());
        Assert.Single(reported);
    }

    public void Dispose()
    {
        _store.Dispose();
        _twin.Dispose();
    }

    private static byte[] KeyOf(int key) => Encoding.ASCII.GetBytes($"k{key}");

    private static byte[] Read(MvccStore store, int key)
    {
        Assert.True(store.TryGet(KeyOf(key), 0, out RecordAddress address));
        return store.Read(address).Value.ToArray();
    }

    private static (uint, StretchSum, string) Summary(MvccStore store)
    {
        StretchQuery all = new() { Revision = store.Revision, CompactRevision = store.CompactRevision, KeysMax = 9999, BytesMax = 1 << 30 };
        RangeResult sorted = new();
        store.Range(new RangeQuery { Key = [0], End = [0], SortTarget = SortTarget.Value }, sorted);
        string order = string.Join(' ', sorted.Records.Select(at => $"{store.Read(at).ModRevision}:{store.Read(at).ValueLength}"));
        return (StoreHash.Compute(store, store.Revision), Stretch.Sum(store, all, out _), order);
    }

    private static byte[] ContentOf(byte[] file)
    {
        MemoryDisk disk = new(new Prng(1));
        disk.Overwrite("/file", file);
        using CheckpointReadStream reader = CheckpointFile.Open(disk, "/file");
        using MemoryStream content = new();
        reader.CopyTo(content);
        return content.ToArray();
    }

    private void AssertSameAsTwin() => Assert.Equal(Summary(_twin), Summary(_store));

    private ValueFolder NewFolder(long memoryBytes) =>
        new(_disk, Folder, memoryBytes) { FileBytes = 32 << 10, Damaged = _damages.Add, RequestBytesMax = 16 << 20 };

    private void Fill(int keys, int bytes) => Array.ForEach([.. Enumerable.Range(0, keys)], key => Write(key, bytes));

    /// <param name="bytes">Null deletes the key.</param>
    private void Write(int key, int? bytes)
    {
        byte[] value = new byte[bytes ?? 0];
        new Random(_random.NextInt(0, 1000)).NextBytes(value);
        foreach (MvccStore store in (MvccStore[])[_store, _twin])
        {
            store.Leases.Grant(7, 60, now: 0);
            store.BeginWrite();
            if (bytes is null)
            {
                store.DeleteRange(KeyOf(key), [], null);
            }
            else
            {
                store.Put(KeyOf(key), value, lease: key % 3 == 0 ? 7 : 0);
            }

            store.EndWrite();
        }
    }

    private void Compact(int back = 0, int steps = 10_000)
    {
        Assert.Equal(_twin.Compact(_twin.Revision - back), _store.Compact(_store.Revision - back));
        for (int i = 0; i < steps; i++)
        {
            _store.Maintain(4);
        }
    }

    private CheckpointInfo Checkpoint()
    {
        CheckpointSource source = _store.BeginLocalCheckpoint();
        using CheckpointWriteStream file = CheckpointFile.Create(_disk, Folder, ++_index);
        CheckpointContent.Write(file, new CheckpointHead { Index = _index }, source, static work => work(), CancellationToken.None);
        CheckpointInfo written = file.Commit();
        source.End();
        CheckpointContent.DeleteReplaced(_disk, Folder, _index, source, _values, rest: null);
        return written;
    }

    private byte[] FileOfTwin()
    {
        using MemoryStream content = new();
        CheckpointSource source = _twin.BeginCheckpoint();
        CheckpointContent.Write(content, new CheckpointHead { Index = _index }, source, static work => work(), CancellationToken.None);
        source.End();
        return content.ToArray();
    }

    private byte[] Export() => ContentOf(
        [.. CheckpointContent.Export(_disk, CheckpointFile.NewestPath(_disk, Folder)!, _values).SelectMany(static p => p.ToArray())]);

    private void Restart(long memoryBytes)
    {
        _values = NewFolder(memoryBytes);
        CheckpointContent.Recover(_disk, Folder, _values);
        using CheckpointReadStream file = CheckpointFile.Open(_disk, CheckpointFile.NewestPath(_disk, Folder)!);
        MvccStore loaded = CheckpointContent.Read(file, _values).Store;
        _store.Dispose();
        _store = loaded;
    }
}
