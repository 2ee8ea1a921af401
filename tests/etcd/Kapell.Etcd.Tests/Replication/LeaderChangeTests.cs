using Google.Protobuf;
using Kapell.Base;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Machine;
using Kapell.Mvcc;
using Kapell.Raft;
using Xunit;

namespace Kapell.Etcd.Tests.Replication;

/// <summary>Tests the leader of a three-member cluster when its leadership is interrupted. The test acts as the follower.</summary>
public sealed class LeaderChangeTests : IReadyLog, IMessageSender, IReplicaDuties, IOutcome<ApplyOutcome>, IDisposable
{
    private const long TickMilliseconds = 100;
    private static readonly MemberId Self = new(1), Follower = new(2), Silent = new(3);
    private readonly ReplicaMachine _replica;
    private readonly ReplicaTurns _turns;
    private readonly List<ApplyOutcome> _outcomes = [];
    private readonly Queue<Message> _responses = new();
    private ulong _written;
    private long _now;
    private bool _acknowledges = true;

    public LeaderChangeTests()
    {
        RaftNode raft = new(new RaftConfig { Id = Self, Prng = new Prng(1), PreVote = false }, new RaftStart());
        raft.Bootstrap([.. new[] { Self, Follower, Silent }.Select(static id =>
            ConfChange.Of(ConfChangeKind.AddVoter, id, new MembershipContext(0, new Member { ID = id.Value }).Encode()))]);
        _replica = new ReplicaMachine(raft, new Applier(new MvccStore(), leaseTtlSecondsMin: 2), clusterId: 9, default, quotaBytes: 10_000);
        _turns = new ReplicaTurns(_replica, this, this, this, firstRead: 1);
        Settle();
        Elect();
    }

    [Fact]
    public void A_proposal_held_during_a_leadership_transfer_is_applied_when_the_transfer_is_aborted()
    {
        Assert.True(_replica.Raft.TransferLeadership(Silent));
        PutRequest put = new() { Key = ByteString.CopyFromUtf8("a") };
        _turns.Propose(new Proposal(1, new Command(1, CommandKind.Put, put).Encode(), this));
        Pass(500);
        Assert.Empty(_outcomes);
        Pass(1500);
        Assert.Null(Assert.Single(_outcomes).Error);
    }

    [Fact]
    public void The_NOSPACE_alarm_is_cleared_after_the_first_proposal_to_clear_it_was_lost()
    {
        RaftNode raft = _replica.Raft;
        AlarmRequest alarm = new() { Action = AlarmRequest.Types.AlarmAction.Activate, MemberID = 1, Alarm = AlarmType.Nospace };
        raft.Propose(new Command(0, CommandKind.Alarm, alarm).Encode());
        Settle();
        LogPosition committed = _replica.AppliedPosition;
        _acknowledges = false;
        Pass(11_000);
        Assert.Equal(committed.Index.Next(), raft.LastIndex);

        // Another leader overwrites the uncommitted proposal.
        Term term = raft.Term.Next();
        raft.Step(new AppendRequest(Follower, Self, term, committed, committed.Index,
            [new Entry(committed.Index.Next(), term, EntryKind.Normal, default)]));
        Settle();
        _acknowledges = true;
        Elect();
        Assert.True(_replica.Applier.HasAlarm(AlarmType.Nospace));
        Pass(11_000);
        Assert.False(_replica.Applier.HasAlarm(AlarmType.Nospace));
    }

    public void Dispose() => _replica.Dispose();

    void IReadyLog.Write(Ready ready) => _written = ready.Number;

    void IMessageSender.Send(IReadOnlyList<Message> messages)
    {
        foreach (Message message in messages.Where(static m => m.To == Follower))
        {
            if (message is Heartbeat beat)
            {
                _responses.Enqueue(new HeartbeatResponse(Follower, Self, beat.Term, beat.ReadPosition));
            }
            else if (message is AppendRequest && _acknowledges)
            {
                _responses.Enqueue(new AppendResponse(Follower, Self, message.Term, true, _replica.Raft.LastIndex, default));
            }
        }
    }

    void IReplicaDuties.Own(Action work) => work();

    void IReplicaDuties.Apply(IReadOnlyList<Entry> entries) => _replica.Apply(entries, _turns);

    void IReplicaDuties.LeaderChanged(SoftState soft)
    {
        // The tests read the role from Raft.
    }

    void IReplicaDuties.Installed(CheckpointHead head) => Assert.Fail("no member sends a checkpoint");

    void IReplicaDuties.MembersChanged()
    {
        // The members have no addresses to connect to.
    }

    void IOutcome<ApplyOutcome>.Set(ApplyOutcome outcome) => _outcomes.Add(outcome);

    private void Elect()
    {
        _replica.Raft.Campaign();
        Settle();
        _turns.Step(new VoteResponse(Follower, Self, _replica.Raft.Term, false, true));
        Settle();
        Assert.Equal(Kapell.Raft.Role.Leader, _replica.Raft.Role);
    }

    private void Pass(long milliseconds)
    {
        for (long end = _now + milliseconds; _now < end;)
        {
            _turns.Tick(_now += TickMilliseconds);
            Settle();
        }
    }

    private void Settle()
    {
        while (_replica.Raft.HasReady)
        {
            _written = 0;
            _turns.Work();
            if (_written != 0)
            {
                _turns.Persisted(_written);
            }

            while (_responses.TryDequeue(out Message? response))
            {
                _turns.Step(response);
            }
        }
    }
}
