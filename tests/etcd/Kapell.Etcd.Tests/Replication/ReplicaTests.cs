using Google.Protobuf;
using Kapell.Base;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Machine;
using Kapell.Fuzz.Inputs;
using Kapell.Etcd.Rpc;
using Kapell.Mvcc;
using Kapell.Raft;
using Xunit;

namespace Kapell.Etcd.Tests.Replication;

public sealed class ReplicaTests
{
    [Fact]
    public void A_write_returns_the_revision_that_it_created()
    {
        using LoneReplica one = new();
        ApplyOutcome outcome = one.Propose(CommandKind.Put, Put("a", "1"));
        PutResponse response = PutResponse.Parser.ParseFrom(outcome.Reply!.Span);
        Assert.Equal((2, 9UL, 1UL), (response.Header.Revision, response.Header.ClusterId, response.Header.MemberId));
        Assert.Equal(2, one.Store.Revision);
        one.Propose(CommandKind.Put, Put("a", "2"), wanted: false);
        Assert.Equal(3, one.Store.Revision);
    }

    [Fact]
    public void A_new_leader_renews_no_lease_before_it_has_applied_the_entries_of_its_predecessor()
    {
        (MemberId self, MemberId other) = (new MemberId(1), new MemberId(2));
        using ReplicaMachine replica = OneOfThree(self);
        RaftNode raft = replica.Raft;
        raft.Campaign();
        replica.Work(new Nobody());
        Assert.Null(replica.RenewLease(7, out _));
        raft.Step(new VoteResponse(other, self, raft.Term, false, true));
        Assert.Equal(Kapell.Raft.Role.Leader, raft.Role);
        Assert.Null(replica.RenewLease(7, out _));
        replica.Work(new Nobody());
        Assert.Null(replica.RenewLease(7, out _));
        Acknowledge(replica, other);
        Assert.Equal(0, replica.RenewLease(7, out bool proven));
        Assert.False(proven, "nobody has answered a heartbeat");

        // A proof of leadership dates from the start of the heartbeat round, however late the response arrives.
        replica.Tick(1000);
        Heartbeat beat = replica.TakeReady().Messages.OfType<Heartbeat>().Single(m => m.To == other);
        replica.Work(new Nobody());
        replica.SetTime(1250);
        raft.Step(new HeartbeatResponse(other, self, raft.Term, beat.ReadPosition));
        Assert.Equal((0, true), (replica.RenewLease(7, out proven), proven));
        replica.SetTime(1300);
        Assert.Equal((0, true), (replica.RenewLease(7, out proven), proven));
        replica.SetTime(1301);
        Assert.Equal((0, false), (replica.RenewLease(7, out proven), proven));
    }

    /// <summary>
    /// Found by the simulator, seed 1795862453474033: a renewal was acknowledged, and then the lease was revoked by an earlier log entry.
    /// </summary>
    [Fact]
    public void A_lease_with_an_unapplied_revocation_in_the_log_is_not_renewed()
    {
        (MemberId self, MemberId other) = (new MemberId(1), new MemberId(2));
        using ReplicaMachine replica = OneOfThree(self);
        RaftNode raft = replica.Raft;
        LogPosition last = new(Term.Zero.Next(), raft.LastIndex);
        Term term = raft.Term.Next();
        ReadOnlyMemory<byte> grant = new Command(0, CommandKind.LeaseGrant, new LeaseGrantRequest { ID = 7, TTL = 10 }).Encode();
        ReadOnlyMemory<byte> end = new Command(0, CommandKind.LeaseRevoke, new LeaseRevokeRequest { ID = 7 }).Encode();
        Entry[] entries = [new Entry(last.Index.Next(), term, EntryKind.Normal, grant),
            new Entry(last.Index.Next().Next(), term, EntryKind.Normal, end)];
        raft.Step(new AppendRequest(other, self, term, last, entries[0].Index, entries));
        replica.Work(new Nobody());
        raft.Campaign();
        replica.Work(new Nobody());
        raft.Step(new VoteResponse(other, self, raft.Term, false, true));
        replica.Work(new Nobody());
        Assert.Equal((Kapell.Raft.Role.Leader, entries[0].Index), (raft.Role, replica.AppliedPosition.Index));
        Assert.Null(replica.RenewLease(7, out _));
        Acknowledge(replica, other);
        Assert.Equal(0, replica.RenewLease(7, out _));
    }

    [Fact]
    public void A_proof_of_leadership_is_valid_only_in_its_term()
    {
        (MemberId self, MemberId other) = (new MemberId(1), new MemberId(2));
        using ReplicaMachine replica = OneOfThree(self);
        RaftNode raft = replica.Raft;
        for (int term = 0; term < 2; term++)
        {
            raft.Campaign();
            replica.Work(new Nobody());
            raft.Step(new VoteResponse(other, self, raft.Term, false, true));
            replica.Work(new Nobody());
            Acknowledge(replica, other);
            Assert.Equal((0, false), (replica.RenewLease(7, out bool proven), proven));
            replica.Tick(1000);
            Heartbeat beat = replica.TakeReady().Messages.OfType<Heartbeat>().Single(m => m.To == other);
            replica.Work(new Nobody());
            raft.Step(new HeartbeatResponse(other, self, raft.Term, beat.ReadPosition));
            Assert.Equal((0, true), (replica.RenewLease(7, out proven), proven));

            // Depose the leader; the next iteration elects it again in a later term.
            raft.Step(new Heartbeat(other, self, raft.Term.Next(), LogIndex.Zero, 0));
            replica.Work(new Nobody());
            Assert.Null(replica.RenewLease(7, out _));
        }
    }

    [Fact]
    public void A_slow_checkpoint_does_not_retain_entries_that_no_follower_needs()
    {
        using LoneReplica one = new();
        one.Replica.CheckpointBegun();
        for (int i = 0; i < 80; i++)
        {
            one.Propose(CommandKind.Put, Put("a", new string('v', 1 << 20)));
        }

        Assert.InRange(one.Replica.Raft.AppliedBytesHeld, 1, 40 << 20);
    }

    [Fact]
    public void A_single_member_retains_few_entries_and_a_larger_cluster_the_configured_number()
    {
        using LoneReplica one = new();
        RaftNode raft = one.Replica.Raft;
        int most = 0;
        for (int i = 0; i < 2000; i++)
        {
            one.Propose(CommandKind.Put, Put("a", "1"));
            most = Math.Max(most, raft.AppliedEntriesHeld);
        }

        Assert.InRange(most, 1, (2 * one.Replica.Retention.EntriesAlone) + 1);
        MembershipContext learner = new(0, new Member { ID = 2, IsLearner = true });
        Assert.Equal(ProposeResult.Accepted,
            raft.ProposeConfChange(ConfChange.Of(ConfChangeKind.AddLearner, new MemberId(2), learner.Encode())));
        for (int i = 0; i < 2000; i++)
        {
            one.Propose(CommandKind.Put, Put("a", "1"));
        }

        Assert.InRange(raft.AppliedEntriesHeld, 2000, 2 * one.Replica.Retention.Entries);
    }

    /// <summary>
    /// Regression: replayed entries stayed in memory until as many new ones had arrived. Hundreds of thousands of them then had to be
    /// garbage-collected while clients were being served.
    /// </summary>
    [Fact]
    public void Entries_replayed_at_startup_are_released_once_applied()
    {
        const int count = 2000;
        Term term = Term.Zero.Next();
        MembershipContext self = new(0, new Member { ID = 1 });
        ConfChange founding = ConfChange.Of(ConfChangeKind.AddVoter, new MemberId(1), self.Encode());
        ReadOnlyMemory<byte> put = new Command(0, CommandKind.Put, Put("a", new string('v', 1000))).Encode();
        List<Entry> entries = [new Entry(new LogIndex(1), term, EntryKind.ConfChange, founding.Encode())];
        entries.AddRange(Enumerable.Range(2, count).Select(i => new Entry(new LogIndex((ulong)i), term, EntryKind.Normal, put)));
        RaftStart start = new() { HardState = new HardState(term, MemberId.None, entries[^1].Index), Entries = entries };
        RaftConfig config = new() { Id = new MemberId(1), Prng = new Prng(1), CommittedBytesPerReadyMax = 100_000 };
        using ReplicaMachine replica = new(new RaftNode(config, start), new Applier(new MvccStore(), leaseTtlSecondsMin: 2), clusterId: 9,
            default, quotaBytes: 0);
        replica.Work(new Nobody());
        Assert.Equal(entries[^1].Index, replica.AppliedPosition.Index);
        Assert.InRange(replica.Raft.AppliedEntriesHeld, 1, 2 * replica.Retention.EntriesAlone);
        Assert.InRange(replica.Raft.AppliedBytesHeld, 1, 2 * replica.Retention.EntriesAlone * 1100);
    }

    [Fact]
    public void A_refused_command_changes_nothing()
    {
        using LoneReplica one = new();
        one.Propose(CommandKind.Put, Put("a", "1"));
        uint before = StoreHash.Compute(one.Store, one.Store.Revision);
        Assert.Equal(EtcdError.LeaseNotFound, one.Propose(CommandKind.Put, new PutRequest { Key = Bytes("a"), Lease = 7 }).Error);
        Assert.Equal(EtcdError.KeyNotFound, one.Propose(CommandKind.Put, new PutRequest { Key = Bytes("b"), IgnoreLease = true }).Error);
        Assert.Equal(EtcdError.FutureRevision, one.Propose(CommandKind.Compact, new CompactionRequest { Revision = 99 }).Error);
        Assert.Equal(EtcdError.Compacted, one.Propose(CommandKind.Compact, new CompactionRequest { Revision = -1 }).Error);
        Assert.Equal(EtcdError.LeaseNotFound, one.Propose(CommandKind.LeaseRevoke, new LeaseRevokeRequest { ID = 5 }).Error);
        Assert.Equal(EtcdError.LeaseNotFound, one.Propose(CommandKind.LeaseGrant, new LeaseGrantRequest { TTL = 5 }).Error);
        Assert.Equal(
            EtcdError.LeaseTtlTooLarge, one.Propose(CommandKind.LeaseGrant, new LeaseGrantRequest { ID = 5, TTL = long.MaxValue }).Error);
        TxnRequest txn = new();
        txn.Success.Add(new RequestOp { RequestPut = Put("x", "1") });
        txn.Success.Add(new RequestOp { RequestPut = new PutRequest { Key = Bytes("y"), Lease = 7 } });
        Assert.Equal(EtcdError.LeaseNotFound, one.Propose(CommandKind.Txn, txn).Error);
        Assert.Equal(before, StoreHash.Compute(one.Store, one.Store.Revision));
        Assert.Equal(2, one.Store.Revision);
    }

    [Fact]
    public void The_same_log_gives_the_same_store_wherever_it_is_applied()
    {
        using LoneReplica one = new();
        for (int i = 0; i < 200; i++)
        {
            one.Propose(CommandKind.Put, Put($"k{i * 7 % 20}", new string('v', i)));
            if (i % 30 == 0)
            {
                one.Propose(CommandKind.LeaseGrant, new LeaseGrantRequest { ID = i + 1, TTL = 10 });
                one.Propose(CommandKind.Put, new PutRequest { Key = Bytes($"l{i}"), Lease = i + 1 });
            }
        }

        one.Propose(CommandKind.LeaseRevoke, new LeaseRevokeRequest { ID = 31 });
        one.Propose(CommandKind.DeleteRange, new DeleteRangeRequest { Key = Bytes("k1"), RangeEnd = Bytes("k2") });
        one.Propose(CommandKind.Compact, new CompactionRequest { Revision = 100 });

        // The second applier builds no responses and runs maintenance at other times.
        using Applier other = new(new MvccStore(), leaseTtlSecondsMin: 2);
        foreach (Kapell.Raft.Entry entry in one.Applied.Where(e => e.Kind == Kapell.Raft.EntryKind.Normal && !e.Data.IsEmpty))
        {
            other.Apply(Command.Decode(entry.Data.Span), default, wantsReply: false);
            other.Store.Maintain(3);
        }

        Assert.Equal(one.Store.Revision, other.Store.Revision);
        Assert.Equal(StoreHash.Compute(one.Store, one.Store.Revision), StoreHash.Compute(other.Store, other.Store.Revision));
        Assert.Equal(one.Store.Leases.All(), other.Store.Leases.All());
    }

    [Fact]
    public void Leases_expire_by_the_injected_clock_and_delete_their_keys()
    {
        using LoneReplica one = new();
        one.Tick(1000);
        one.Propose(CommandKind.LeaseGrant, new LeaseGrantRequest { ID = 5, TTL = 3 });
        one.Propose(CommandKind.Put, new PutRequest { Key = Bytes("a"), Lease = 5 });
        one.Tick(3999);
        Assert.True(one.Store.Leases.Contains(5));
        one.Tick(4000);
        Assert.False(one.Store.Leases.Contains(5));
        Assert.False(one.Store.TryGet("a"u8, 0, out _));
    }

    [Fact]
    public void Leases_loaded_at_startup_get_their_full_TTL_regardless_of_system_uptime()
    {
        MvccStore store = new();
        store.Leases.Grant(5, 3, now: 0);
        using LoneReplica one = new(startedAt: 9_000_000, store: store);
        one.Tick(9_003_999);
        Assert.True(one.Store.Leases.Contains(5));
        one.Tick(9_004_000); // Includes the grace period of a newly elected leader.
        Assert.False(one.Store.Leases.Contains(5));
    }

    [Fact]
    public void A_full_store_refuses_growth_until_there_is_space_again()
    {
        using LoneReplica one = new(quotaBytes: 10_000);
        one.Propose(CommandKind.Put, Put("a", new string('v', 9_800)));
        one.Propose(CommandKind.Alarm,
            new AlarmRequest { Action = AlarmRequest.Types.AlarmAction.Activate, MemberID = 1, Alarm = AlarmType.Nospace });
        Assert.Equal(EtcdError.NoSpace, one.Propose(CommandKind.Put, Put("b", "1")).Error);
        Assert.Equal(EtcdError.NoSpace, one.Propose(CommandKind.LeaseGrant, new LeaseGrantRequest { ID = 1, TTL = 5 }).Error);
        one.Tick(100);
        Assert.True(one.Replica.Applier.HasAlarm(AlarmType.Nospace));
        Assert.Null(one.Propose(CommandKind.DeleteRange, new DeleteRangeRequest { Key = Bytes("a") }).Error);
        one.Propose(CommandKind.Compact, new CompactionRequest { Revision = one.Store.Revision, Physical = true });
        one.Tick(200);
        one.Tick(300);
        one.Tick(10_299);
        Assert.True(one.Replica.Applier.HasAlarm(AlarmType.Nospace)); // The operator gets time to disarm it first.
        one.Tick(10_300);
        Assert.False(one.Replica.Applier.HasAlarm(AlarmType.Nospace));
        Assert.Null(one.Propose(CommandKind.Put, Put("b", "1")).Error);
    }

    [Fact]
    public void Raising_the_quota_clears_an_earlier_NOSPACE_alarm()
    {
        using LoneReplica one = new(quotaBytes: 11_000);
        one.Propose(CommandKind.Put, Put("a", new string('v', 9_800)));
        one.Propose(CommandKind.Alarm,
            new AlarmRequest { Action = AlarmRequest.Types.AlarmAction.Activate, MemberID = 1, Alarm = AlarmType.Nospace });
        one.Tick(100);
        one.Tick(10_100);
        Assert.False(one.Replica.Applier.HasAlarm(AlarmType.Nospace));

        // An alarm raised under this leader stays until space is freed: one large request must not make it flap.
        one.Propose(CommandKind.Alarm,
            new AlarmRequest { Action = AlarmRequest.Types.AlarmAction.Activate, MemberID = 1, Alarm = AlarmType.Nospace });
        one.Tick(10_200);
        one.Tick(30_000);
        Assert.True(one.Replica.Applier.HasAlarm(AlarmType.Nospace));
    }

    [Fact]
    public void A_CORRUPT_alarm_refuses_all_writes_until_it_is_disarmed()
    {
        using LoneReplica one = new();
        AlarmRequest alarm = new() { Action = AlarmRequest.Types.AlarmAction.Activate, MemberID = 1, Alarm = AlarmType.Corrupt };
        one.Propose(CommandKind.Alarm, alarm);
        Assert.Equal(EtcdError.Corrupt, one.Propose(CommandKind.Put, Put("a", "1")).Error);
        Assert.Equal(EtcdError.Corrupt, one.Propose(CommandKind.DeleteRange, new DeleteRangeRequest { Key = Bytes("a") }).Error);
        alarm.Action = AlarmRequest.Types.AlarmAction.Deactivate;
        Assert.Null(one.Propose(CommandKind.Alarm, alarm).Error);
        Assert.Null(one.Propose(CommandKind.Put, Put("a", "1")).Error);
    }

    [Fact]
    public void Attributes_of_a_member_are_applied_and_those_of_a_non_member_ignored()
    {
        using LoneReplica one = new();
        Member attributes = new() { ID = 1, Name = "renamed", ClientURLs = { "http://c" } };
        one.Propose(CommandKind.MemberAttributes, attributes);
        one.Propose(CommandKind.MemberAttributes, new Member { ID = 2, Name = "stranger" });
        Member member = Assert.Single(one.Replica.Applier.Members.All);
        Assert.Equal(("renamed", "http://c"), (member.Name, Assert.Single(member.ClientURLs)));
    }

    [Theory]
    [InlineData(new byte[0])]
    [InlineData(new byte[] { 1, 2, 3 })]
    [InlineData(new byte[] { 1, 0, 0, 0, 0, 0, 0, 0, 99 })]
    public void A_malformed_command_is_refused(byte[] data) =>
        Assert.Throws<InvalidDataException>(() => Command.Decode(data));

    private static PutRequest Put(string key, string value) => new() { Key = Bytes(key), Value = ByteString.CopyFromUtf8(value) };

    private static ByteString Bytes(string text) => ByteString.CopyFromUtf8(text);

    /// <summary>Creates one voter of a three-member cluster, with its bootstrap entries written and applied.</summary>
    private static ReplicaMachine OneOfThree(MemberId self)
    {
        RaftNode raft = new(new RaftConfig { Id = self, Prng = new Prng(1), PreVote = false }, new RaftStart());
        raft.Bootstrap([.. Enumerable.Range(1, 3).Select(static i => ConfChange.Of(
            ConfChangeKind.AddVoter, new MemberId((ulong)i), new MembershipContext(0, new Member { ID = (ulong)i }).Encode()))]);
        ReplicaMachine replica = new(raft, new Applier(new MvccStore(), leaseTtlSecondsMin: 2), clusterId: 9, default, quotaBytes: 0);
        replica.Work(new Nobody());
        return replica;
    }

    /// <summary>Lets the other member acknowledge the whole log, so that all entries are committed and applied.</summary>
    private static void Acknowledge(ReplicaMachine replica, MemberId other)
    {
        replica.Raft.Step(new AppendResponse(other, replica.Raft.Id, replica.Raft.Term, true, replica.Raft.LastIndex, default));
        replica.Work(new Nobody());
    }

    private sealed class Nobody : IReplicaWaiters
    {
        public bool IsWaiting(ulong requestId) => false;

        public void Complete(ulong requestId, ApplyOutcome outcome)
        {
            // No request waits for an outcome in these tests.
        }
    }
}
