using Google.Protobuf;
using Grpc.Core;
using Kapell.Base;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.DataDirectory;
using Kapell.Etcd.Replica.Machine;
using Kapell.Mvcc;
using Kapell.Raft;
using Kapell.Storage;
using Kapell.Storage.Checkpoints;
using Kapell.Storage.Wal;
using Xunit;

namespace Kapell.Etcd.Tests.Hosting;

/// <summary>Tests a follower that has no memory for its whole log, or for two stores. The log's first two entries found it.</summary>
public sealed class SmallMemoryTests : IReplicaDuties, IReadyLog, IMessageSender, IDisposable
{
    private static readonly ReplicaSettings Settings = new()
    {
        DataDirectory = "/m",
        Founding = new Founding(7, 1, [new Member { ID = 1 }, new Member { ID = 2 }]),
        SegmentBytes = 1 << 20,
        ReplayBytesMax = 50_000,
    };

    private readonly MemoryDisk _disk = new(new Prng(1));
    private readonly List<Message> _sent = [];
    private LoadedReplica _member;
    private ulong _written;

    public SmallMemoryTests() => _member = ReplicaLoader.Load(_disk, Settings, new Prng(1));

    private MvccStore Store => _member.Replica.Applier.Store;

    [Fact]
    public void A_start_holds_only_the_end_of_a_long_log_and_frees_compacted_history()
    {
        WriteLongLog();
        Restart();
        Assert.InRange(_member.Replica.AppliedPosition.Index.Value, 390UL, 401UL);
        Assert.InRange(Store.LiveBytes, 1, 50_000);
        Assert.Equal(LogIndex.Zero, _member.Checkpoint);
        Assert.InRange(_member.LogBytes, 2_000_000, 2_100_000);
        Run();
        Assert.Equal((201, 2), (Store.Revision, _member.Replica.Raft.ConfState.Voters.Length));
    }

    [Fact]
    public void A_forced_cluster_removes_the_members_that_only_the_applied_part_of_the_log_names()
    {
        WriteLongLog();
        Restart(Settings with { ForceNewCluster = true });
        Run();
        Assert.Equal(1UL, Assert.Single(_member.Replica.Applier.Members.All).ID);
        Assert.Equal(201, Store.Revision);
    }

    [Fact]
    public void A_start_applies_no_entry_that_a_later_leader_replaced()
    {
        _member.Log.Append([.. Enumerable.Range(3, 50).Select(static i => Put((ulong)i, term: 1)), Put(3, term: 2), Commit(3, term: 2)]);
        Restart();
        Run();
        Assert.Equal(2, Store.Revision);
    }

    [Fact]
    public void Entries_survive_that_follow_a_snapshot_which_a_crash_left_beside_a_conflicting_log()
    {
        Run();
        _member.Log.Append([Put(3, term: 1), Put(4, term: 1), Put(5, term: 1)]);
        using (CheckpointWriteStream file = CheckpointFile.Create(_disk, Settings.CheckpointDirectory, 4))
        {
            CheckpointContent.Write(file, LeadersHead(), Store.BeginCheckpoint(), static work => work(), CancellationToken.None);
            file.Commit();
        }

        Restart();
        Assert.Equal(4UL, _member.Replica.Raft.LastIndex.Value);
        _member.Log.Append([Put(5, term: 2)]);
        Restart();
        Assert.Equal(5UL, _member.Replica.Raft.LastIndex.Value);
    }

    [Fact]
    public void A_snapshot_is_loaded_and_acknowledged_once_the_readers_have_left_and_the_store_is_freed()
    {
        _member.Log.Append([Put(3, term: 1), Commit(3, term: 1)]);
        Restart();
        MvccStore former = Store;
        long? heldWhileLoading = null;
        ReplicaTurns turns = Offer(() =>
        {
            heldWhileLoading = former.AllocatedBytes;
            return new MvccStore();
        });
        former.Pin();
        turns.Persisted(_written);
        turns.Tick(100);
        Assert.True(Store.TryGet("key"u8, 0, out _));
        Assert.Empty(_sent.OfType<AppendResponse>());

        former.Unpin();
        turns.Tick(200);
        Assert.Equal(0, heldWhileLoading);
        Assert.Equal(4UL, _member.Replica.AppliedPosition.Index.Value);
        Assert.Single(_sent.OfType<AppendResponse>());
    }

    [Fact]
    public void Nobody_reads_the_freed_store_after_a_snapshot_failed_to_load()
    {
        ReplicaTurns turns = Offer(static () => throw new IOException("bad sector"));
        Assert.Throws<IOException>(() => turns.Persisted(_written));
        Assert.Equal(StatusCode.Unavailable, Assert.Throws<RpcException>(() => Store).StatusCode);
        Assert.Empty(_sent.OfType<AppendResponse>());
    }

    public void Dispose()
    {
        _member.Log.Dispose();
        _member.Replica.Dispose();
    }

    void IReplicaDuties.Own(Action work) => work();

    void IReplicaDuties.Apply(IReadOnlyList<Entry> entries) => _member.Replica.Apply(entries, NewTurns());

    void IReplicaDuties.LeaderChanged(SoftState soft)
    {
    }

    void IReplicaDuties.Installed(CheckpointHead head)
    {
    }

    void IReplicaDuties.MembersChanged()
    {
    }

    void IReadyLog.Write(Ready ready) => _written = ready.Number;

    void IMessageSender.Send(IReadOnlyList<Message> messages) => _sent.AddRange(messages);

    private static WalRecord Record(ulong index, ulong term, CommandKind kind, IMessage request) =>
        LogRecords.Of(new Entry(new LogIndex(index), new Term(term), EntryKind.Normal, new Command(0, kind, request).Encode()));

    private static WalRecord Put(ulong index, ulong term) => Record(index, term, CommandKind.Put,
        new PutRequest { Key = ByteString.CopyFromUtf8("key"), Value = ByteString.CopyFrom(new byte[10_000]) });

    private static WalRecord Commit(ulong index, ulong term) =>
        LogRecords.Of(new HardState(new Term(term), MemberId.None, new LogIndex(index)));

    private void WriteLongLog()
    {
        for (ulong i = 1; i <= 200; i++)
        {
            WalRecord compaction = Record((2 * i) + 2, 1, CommandKind.Compact, new CompactionRequest { Revision = (long)i });
            _member.Log.Append([Put((2 * i) + 1, term: 1), compaction, Commit((2 * i) + 2, term: 1)]);
        }
    }

    private void Restart(ReplicaSettings? settings = null)
    {
        Dispose();
        _member = ReplicaLoader.Load(_disk, settings ?? Settings, new Prng(2));
    }

    private ReplicaTurns NewTurns() => new(_member.Replica, this, this, this, firstRead: 1);

    private ReplicaTurns Run()
    {
        ReplicaTurns turns = NewTurns();
        turns.Work();
        turns.Persisted(_written);
        turns.Work();
        return turns;
    }

    private CheckpointHead LeadersHead() => new(CheckpointContent.HeadOf(_member.Replica)) { Index = 4, Term = 2 };

    private ReplicaTurns Offer(Func<MvccStore> load)
    {
        ReplicaTurns turns = Run();
        InstallSnapshot message = new(new MemberId(2), new MemberId(1), new Term(2), CheckpointContent.MetadataOf(LeadersHead()));
        turns.Offer(new ReceivedCheckpoint(message, LeadersHead(), null) { Load = load });
        turns.Work();
        return turns;
    }
}
