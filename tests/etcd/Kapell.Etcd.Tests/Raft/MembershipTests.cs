using Kapell.Raft;
using Xunit;

namespace Kapell.Etcd.Tests.Raft;

public sealed class MembershipTests
{
    [Fact]
    public void A_single_member_elects_itself_commits_and_recovers_after_a_restart()
    {
        TestNetwork network = new(1, seed: 1);
        network[1].Node.Campaign();
        network.Settle();
        network.Propose("a");
        network.Propose("b");
        network[1].Restart();
        network[1].Node.Campaign();
        network.Settle();
        Assert.Equal(["a", "b"], network[1].AppliedTexts);
    }

    [Fact]
    public void A_single_member_reads_only_after_it_has_committed_in_its_term()
    {
        TestNetwork network = new(1, seed: 2);
        network[1].Node.Campaign();
        network.Settle();
        network.Propose("a");
        LogIndex acknowledged = network[1].Node.Committed;
        network[1].Restart();
        network[1].Node.Campaign();
        network.Settle();
        Assert.True(network[1].Node.ReadIndex(1));
        network.Settle();
        Assert.True(Assert.Single(network[1].Reads).Index > acknowledged);
    }

    [Fact]
    public void A_single_member_commits_nothing_before_its_disk_has_it()
    {
        TestNetwork network = new(1, seed: 3);
        RaftNode node = network[1].Node;
        node.Campaign();
        network.Settle();
        LogIndex before = node.Committed;
        node.Propose(new byte[] { 1 });
        Ready ready = node.TakeReady();
        Assert.True(ready.MustSync);
        Assert.Single(ready.Entries);
        Assert.Empty(ready.Committed);
        Assert.Equal(before, node.Committed);
        node.Persisted(ready.Number);
        Assert.Single(node.TakeReady().Committed);
    }

    [Fact]
    public void A_learner_gets_the_log_does_not_vote_and_can_be_promoted()
    {
        TestNetwork network = new(1, seed: 4);
        network[1].Node.Campaign();
        network.Settle();
        network.Propose("a");
        Change(network, ConfChange.Of(ConfChangeKind.AddLearner, new MemberId(2)));
        TestMember learner = network.Join(2);
        network.Tick(5);
        Assert.Contains("a", learner.AppliedTexts);
        network.Isolate(2);
        network.Propose("alone");
        Assert.Contains("alone", network[1].AppliedTexts);
        network.Heal();
        network.Tick(20);
        Change(network, ConfChange.Of(ConfChangeKind.AddVoter, new MemberId(2)));
        network.Tick(5);
        Assert.Equal(2, learner.Node.ConfState.Voters.Length);
        network.Isolate(2);
        network.Leader!.Node.Propose(new byte[] { 1 });
        network.Settle();
        Assert.True(network[1].Node.Committed < network[1].Node.LastIndex);
    }

    [Fact]
    public void A_second_change_is_refused_until_the_first_is_applied()
    {
        TestNetwork network = new(3, seed: 5, slowDisk: true);
        TestMember leader = network.Elect();
        Assert.Equal(ProposeResult.Accepted, leader.Node.ProposeConfChange(ConfChange.Of(ConfChangeKind.AddLearner, new MemberId(9))));
        Assert.Equal(
            ProposeResult.ConfChangePending,
            leader.Node.ProposeConfChange(ConfChange.Of(ConfChangeKind.AddLearner, new MemberId(8))));
        network.Settle();
        Assert.Equal(ProposeResult.Accepted, leader.Node.ProposeConfChange(ConfChange.Of(ConfChangeKind.AddLearner, new MemberId(8))));
    }

    [Fact]
    public void A_removed_leader_steps_down_and_the_others_elect_a_new_one()
    {
        TestNetwork network = new(3, seed: 6);
        TestMember leader = network.Elect();
        Change(network, ConfChange.Of(ConfChangeKind.Remove, leader.Id));
        Assert.Equal(Role.Follower, leader.Node.Role);
        network.Members.Remove(leader);
        network.Tick(60);
        network.Elect();
        network.Propose("on");
        Assert.All(network.Members, m => Assert.Equal(2, m.Node.ConfState.Voters.Length));
    }

    [Fact]
    public void Several_voters_are_replaced_through_a_joint_configuration_with_auto_leave()
    {
        TestNetwork network = new(3, seed: 7);
        network.Elect();
        network.Join(4);
        network.Join(5);
        MemberId gone = network.Members.First(m => m != network.Leader).Id;
        ConfChangeStep[] steps =
        [
            new(ConfChangeKind.AddVoter, new MemberId(4)),
            new(ConfChangeKind.AddVoter, new MemberId(5)),
            new(ConfChangeKind.Remove, gone),
        ];
        Change(network, new ConfChange(steps, ConfChangeTransition.Auto, default));
        network.Members.RemoveAll(m => m.Id == gone);
        network.Tick(40);
        network.Elect();
        network.Propose("new");
        network.Tick(5);
        Assert.All(network.Members, m => Assert.False(m.Node.ConfState.IsJoint));
        Assert.All(network.Members, m => Assert.Equal(4, m.Node.ConfState.Voters.Length));
        network.CheckConverged();
    }

    /// <summary>
    /// Found by the simulator: the only voter had lost an entry that the learner had, and no leader was ever elected again.
    /// </summary>
    [Theory]
    [InlineData(EntryKind.Normal, 0, true)]
    [InlineData(EntryKind.Normal, 1, false)] // the candidate lacks a committed entry
    [InlineData(EntryKind.ConfChange, 0, false)] // the learner may have been promoted
    public void A_demoted_member_does_not_refuse_its_vote_for_uncommitted_entries(EntryKind kind, ulong behind, bool isGranted)
    {
        TestNetwork network = new(2, seed: 11);
        TestMember leader = network.Elect(), demoted = network.Members.Single(m => m != leader);
        ConfChangeStep[] steps = [new(ConfChangeKind.AddLearner, demoted.Id), new(ConfChangeKind.AddVoter, leader.Id)];
        Change(network, new ConfChange(steps, ConfChangeTransition.Auto, default));
        network.Tick(5);
        (Term term, LogIndex committed) = (leader.Node.Term, demoted.Node.Committed);
        Entry unsynced = new(committed.Next(), term, kind, ConfChange.Of(ConfChangeKind.AddVoter, demoted.Id).Encode());
        network.Isolate((int)demoted.Id.Value);
        demoted.Node.Step(new AppendRequest(leader.Id, demoted.Id, term, new LogPosition(term, committed), committed, [unsynced]));
        network.Tick(40);

        demoted.Node.Step(new VoteRequest(leader.Id, demoted.Id, new Term(term.Value + 1),
            new LogPosition(term, new LogIndex(committed.Value - behind)), PreVote: false, ByTransfer: true));
        network.Heal();
        network.Settle();
        Assert.Equal(isGranted, network.Carried.OfType<VoteResponse>().Last(r => r.From == demoted.Id).Granted);
    }

    [Fact]
    public void The_last_voter_cannot_be_removed()
    {
        TestNetwork network = new(1, seed: 8);
        network[1].Node.Campaign();
        network.Settle();
        Assert.Equal(
            ProposeResult.ConfChangeInvalid,
            network[1].Node.ProposeConfChange(ConfChange.Of(ConfChangeKind.Remove, new MemberId(1))));
    }

    [Fact]
    public void Proposals_are_refused_while_too_many_bytes_are_uncommitted()
    {
        TestNetwork network = new(3, seed: 9, configure: static c => c with { UncommittedBytesMax = 100 });
        TestMember leader = network.Elect();
        network.Isolate((int)leader.Id.Value);
        Assert.Equal(ProposeResult.Accepted, leader.Node.Propose(new byte[80]));
        Assert.Equal(ProposeResult.TooManyUncommitted, leader.Node.Propose(new byte[80]));
        network.Heal();
        network.Tick(5);
        Assert.Equal(ProposeResult.Accepted, leader.Node.Propose(new byte[80]));
    }

    [Fact]
    public void Malformed_messages_are_refused()
    {
        TestNetwork network = new(3, seed: 10);
        TestMember member = network[1];
        Term term = new(9);
        Entry gap = new(new LogIndex(50), term, EntryKind.Normal, default);
        Assert.Equal(
            StepResult.Malformed,
            member.Node.Step(new AppendRequest(new MemberId(2), member.Id, term, default, LogIndex.Zero, [gap])));
        Assert.Equal(StepResult.Malformed, member.Node.Step(new TimeoutNow(new MemberId(2), new MemberId(3), term)));
        Assert.Equal(
            StepResult.NotMember, member.Node.Step(new HeartbeatResponse(new MemberId(99), member.Id, term, 0)));
        Assert.NotEqual(term, member.Node.Term);
    }

    /// <summary>Found by the fuzzer: the next election overflowed the term and crashed the member.</summary>
    [Fact]
    public void An_implausibly_large_term_or_index_is_refused()
    {
        TestNetwork network = new(3, seed: 10);
        TestMember member = network[1];
        (MemberId from, Term term) = (new MemberId(2), new Term(9));
        LogIndex last = new(ulong.MaxValue);
        LogPosition end = new(term, last);
        Message[] wrong =
        [
            new TimeoutNow(from, member.Id, new Term(ulong.MaxValue)),
            new VoteRequest(from, member.Id, new Term(1UL << 40), default, false, false),
            new AppendRequest(from, member.Id, term, end, LogIndex.Zero, [new Entry(LogIndex.Zero, term, EntryKind.Normal, default)]),
            new AppendRequest(from, member.Id, term, default, last, []), new Heartbeat(from, member.Id, term, last, 0),
            new AppendResponse(from, member.Id, term, true, last, default),
            new AppendResponse(from, member.Id, term, false, LogIndex.Zero, end),
            new ReadIndexResponse(from, member.Id, term, 1, last),
        ];
        Assert.All(wrong, m => Assert.Equal(StepResult.Malformed, member.Node.Step(m)));
        Assert.True(member.Node.Term < term);
        member.Node.Campaign();
    }

    private static void Change(TestNetwork network, ConfChange change)
    {
        Assert.Equal(ProposeResult.Accepted, network.Leader!.Node.ProposeConfChange(change));
        network.Settle();
    }
}
