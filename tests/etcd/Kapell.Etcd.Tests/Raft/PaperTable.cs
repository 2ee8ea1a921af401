using System.Reflection;
using Xunit;

namespace Kapell.Etcd.Tests.Raft;

/// <summary>
/// Maps the rules of the Raft paper (extended version) and of Ongaro's thesis to their tests. Each rule is paraphrased; the section locates
/// the original sentence.
/// </summary>
public sealed class PaperTable
{
    private static readonly (string Section, string Rule, Type Tests, string Test)[] Rules =
    [
        ("Figure 2, state", "term and vote are persisted before they are sent", typeof(PaperTests),
            nameof(PaperTests.A_vote_is_sent_only_after_it_is_persisted)),
        ("Figure 2, all servers; §5.1", "a newer term is followed", typeof(PaperTests),
            nameof(PaperTests.A_message_with_a_higher_term_makes_the_member_a_follower_in_that_term)),
        ("Figure 2, AppendEntries 1, RequestVote 1; §5.1", "an older term is refused", typeof(PaperTests),
            nameof(PaperTests.A_request_with_a_stale_term_is_rejected_with_the_current_term)),
        ("Figure 2, AppendEntries 2; §5.3", "entries after a missing entry are rejected", typeof(PaperTests),
            nameof(PaperTests.A_follower_rejects_an_append_whose_previous_entry_is_missing_and_returns_a_hint)),
        ("Figure 2, AppendEntries 3; §5.3", "a conflict truncates the log from that entry", typeof(PaperRulesTests),
            nameof(PaperRulesTests.A_conflicting_entry_is_deleted_with_all_that_follow_it)),
        ("Figure 2, AppendEntries 3, 4", "only a conflict deletes", typeof(PaperRulesTests),
            nameof(PaperRulesTests.An_append_of_existing_entries_does_not_truncate_the_log)),
        ("Figure 2, AppendEntries 5", "commit goes no further than the last new entry", typeof(PaperRulesTests),
            nameof(PaperRulesTests.A_follower_commits_no_further_than_the_last_new_entry)),
        ("Figure 2, RequestVote 2; §5.2", "one vote a term", typeof(PaperTests),
            nameof(PaperTests.A_member_votes_for_one_candidate_per_term_and_repeats_that_vote)),
        ("Figure 2, RequestVote 2; §5.4.1", "no vote for a less up-to-date log", typeof(PaperTests),
            nameof(PaperTests.A_vote_requires_a_candidate_log_at_least_as_up_to_date)),
        ("Figure 2, followers; §5.2", "an election timeout starts an election", typeof(PaperTests),
            nameof(PaperTests.A_follower_without_heartbeats_campaigns_within_twice_the_election_timeout)),
        ("Figure 2, followers", "granting a vote resets the election timer", typeof(PaperRulesTests),
            nameof(PaperRulesTests.Granting_a_vote_resets_the_election_timer)),
        ("Figure 2, followers", "a leader's message resets the election timer", typeof(PaperRulesTests),
            nameof(PaperRulesTests.A_message_from_the_leader_resets_the_election_timer)),
        ("Figure 2, candidates; §5.2", "a leader of the same term is followed", typeof(PaperRulesTests),
            nameof(PaperRulesTests.A_candidate_steps_down_for_a_leader_of_its_term)),
        ("§5.2", "a leader of an older term is rejected", typeof(PaperRulesTests),
            nameof(PaperRulesTests.A_candidate_does_not_step_down_for_a_leader_of_an_older_term)),
        ("Figure 2, candidates; §5.2", "a split vote is retried in a newer term", typeof(PaperRulesTests),
            nameof(PaperRulesTests.A_candidate_without_a_majority_tries_again_in_a_newer_term)),
        ("Figure 2, candidates; §5.2", "votes of one term make the majority", typeof(PaperRulesTests),
            nameof(PaperRulesTests.A_vote_of_an_earlier_term_does_not_count)),
        ("Figure 2, candidates; §5.2, §6", "a majority of all voters, of both sets while joint", typeof(QuorumModelTests),
            nameof(QuorumModelTests.The_election_result_matches_a_naive_quorum_count)),
        ("§5.2", "timeouts are random", typeof(PaperTests), nameof(PaperTests.Election_timeouts_differ_between_members_and_terms)),
        ("Figure 2, leaders; §8", "a new leader appends a no-op entry and sends heartbeats", typeof(PaperRulesTests),
            nameof(PaperRulesTests.A_new_leader_sends_an_empty_entry_at_once_and_then_periodic_heartbeats)),
        ("Figure 2, leaders; §5.3", "a majority commits an entry, and followers learn it", typeof(PaperTests),
            nameof(PaperTests.An_entry_is_committed_when_a_majority_has_it_on_disk_and_followers_learn_of_it)),
        ("Figure 2, leaders; §5.3, §6", "a commit needs a majority, of both sets while joint", typeof(QuorumModelTests),
            nameof(QuorumModelTests.The_commit_index_matches_a_naive_quorum_count)),
        ("Figure 2, leaders; §5.3", "a follower's log becomes the leader's", typeof(PaperTests),
            nameof(PaperTests.A_new_leader_overwrites_conflicting_uncommitted_entries)),
        ("§5.3", "lost entries are resent", typeof(PaperRulesTests),
            nameof(PaperRulesTests.Lost_entries_are_resent_until_the_follower_has_them)),
        ("Figure 2, leaders; §5.4.2", "earlier terms are not committed by counting", typeof(PaperTests),
            nameof(PaperTests.Entries_of_earlier_terms_are_committed_only_with_one_of_the_leaders_own)),
        ("§5.4.3, figure 3", "the five properties, under loss, crashes and slow disks", typeof(RandomNetworkTests),
            nameof(RandomNetworkTests.Safety_holds_under_loss_reordering_crashes_and_slow_disks_and_the_cluster_recovers)),
        ("§6", "new members join as learners", typeof(MembershipTests),
            nameof(MembershipTests.A_learner_gets_the_log_does_not_vote_and_can_be_promoted)),
        ("§6", "joint consensus is entered and left", typeof(MembershipTests),
            nameof(MembershipTests.Several_voters_are_replaced_through_a_joint_configuration_with_auto_leave)),
        ("§6; thesis §4.1", "majorities before and after a change intersect", typeof(QuorumModelTests),
            nameof(QuorumModelTests.Quorums_before_and_after_any_membership_change_intersect)),
        ("Thesis §4.1", "one change at a time", typeof(MembershipTests),
            nameof(MembershipTests.A_second_change_is_refused_until_the_first_is_applied)),
        ("§6; thesis §4.2.2", "a leader that is removed steps down", typeof(MembershipTests),
            nameof(MembershipTests.A_removed_leader_steps_down_and_the_others_elect_a_new_one)),
        ("§6", "a member with a live leader grants no vote", typeof(PaperTests),
            nameof(PaperTests.A_member_with_a_live_leader_ignores_vote_requests_except_in_a_leadership_transfer)),
        ("§7", "a lagging follower gets a snapshot", typeof(PaperTests),
            nameof(PaperTests.A_follower_behind_the_log_is_sent_a_checkpoint_and_then_entries)),
        ("§7", "a snapshot of a prefix keeps what follows", typeof(PaperRulesTests),
            nameof(PaperRulesTests.A_checkpoint_of_a_prefix_of_the_log_keeps_what_follows)),
        ("§7", "any other snapshot replaces the log", typeof(PaperRulesTests),
            nameof(PaperRulesTests.A_checkpoint_beyond_the_log_replaces_it)),
        ("§7, figure 13", "a stale snapshot is ignored", typeof(PaperRulesTests),
            nameof(PaperRulesTests.A_stale_checkpoint_is_ignored)),
        ("§8; thesis §6.4", "a read is confirmed by a majority", typeof(PaperTests),
            nameof(PaperTests.A_read_is_confirmed_by_a_majority_and_a_leader_that_is_cut_off_confirms_none)),
        ("§8; thesis §6.4", "a new leader reads only after it has committed in its term", typeof(MembershipTests),
            nameof(MembershipTests.A_single_member_reads_only_after_it_has_committed_in_its_term)),
        ("Thesis §6.4", "a follower reads through its leader", typeof(PaperTests), nameof(PaperTests.A_follower_reads_through_its_leader)),
        ("Thesis §6.2", "a leader that no majority answers steps down", typeof(PaperTests),
            nameof(PaperTests.Leader_steps_down_when_quorum_is_silent_for_an_election_timeout)),
        ("Thesis §9.6", "pre-vote prevents disruption by a rejoining member", typeof(PaperTests),
            nameof(PaperTests.With_pre_vote_a_partitioned_member_rejoins_without_raising_the_term)),
        ("Thesis §3.10", "leadership transfer", typeof(PaperTests),
            nameof(PaperTests.A_leadership_transfer_does_not_wait_for_an_election_timeout)),
        ("Thesis §10.2.1", "in-flight entries are limited", typeof(PaperRulesTests),
            nameof(PaperRulesTests.The_bytes_in_flight_to_an_unresponsive_follower_are_limited)),
        ("etcd-io/raft", "uncommitted entries are limited", typeof(MembershipTests),
            nameof(MembershipTests.Proposals_are_refused_while_too_many_bytes_are_uncommitted)),
    ];

    [Fact]
    public void Every_rule_has_a_test()
    {
        foreach ((string section, string rule, Type tests, string test) in Rules)
        {
            MethodInfo? method = tests.GetMethod(test);
            Assert.True(method?.GetCustomAttributes<FactAttribute>().Any() == true, $"{section}, {rule}: {tests.Name}.{test} is no test");
        }

        Assert.Equal(Rules.Length, Rules.Select(static r => (r.Tests, r.Test)).Distinct().Count());
    }
}
