using Kapell.Raft;

namespace Kapell.Etcd.Replica.Machine;

/// <summary>
/// Decides on the leader which learner to promote automatically: one that has stayed caught up for some time, provided that a majority of
/// the resulting voters is responsive.
/// </summary>
/// <param name="steadyTicks">The ticks for which a learner must stay caught up; 0 disables promotion.</param>
/// <param name="electionTicks">The election timeout in ticks; a member that is silent for twice as long is unresponsive.</param>
public sealed class LearnerPromotion(int steadyTicks, int electionTicks)
{
    private readonly MemberHealth _health = new(electionTicks);

    /// <summary>Called once a tick, by the leader. Returns the learner to promote, or none.</summary>
    public MemberId Consider(RaftNode raft, MemberRegistry members)
    {
        if (steadyTicks <= 0 || raft.Role != Role.Leader || raft.ConfState is not { IsJoint: false, Learners.Length: > 0 })
        {
            _health.Forget();
            return MemberId.None;
        }

        RaftStatus status = raft.Status();
        _health.Look(status, members);
        foreach (MemberId learner in status.ConfState.Learners)
        {
            if (_health.KeptUpFor(learner) >= (ulong)steadyTicks && _health.HearsMajority([.. status.ConfState.Voters, learner], raft.Id))
            {
                // Propose the promotion only once; if it fails, the learner has to wait the full time again.
                _health.BeginAgain(learner);
                return learner;
            }
        }

        return MemberId.None;
    }
}
