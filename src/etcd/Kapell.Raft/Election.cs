namespace Kapell.Raft;

internal enum CampaignKind
{
    PreElection,
    Election,

    /// <summary>Leadership transfer: skips the pre-vote, and voters ignore the current leader's lease.</summary>
    Transfer,
}

/// <summary>Leader election: campaigning, voting and counting votes (Raft §5.2, §5.4.1; thesis §9.6).</summary>
internal sealed class Election(RaftCore core, Action onWon)
{
    public void Campaign(CampaignKind kind)
    {
        // A voter with an unapplied membership change must not campaign: it would count votes in the old configuration.
        if (core.Role == Role.Leader || !core.IsPromotable || HasUnappliedConfChange(core.Log.Committed))
        {
            return;
        }

        Start(kind == CampaignKind.Election && core.Config.PreVote ? CampaignKind.PreElection : kind);
    }

    public void HandleRequest(VoteRequest request)
    {
        bool future = request.PreVote && request.Term > core.Term;
        bool canVote = core.Vote == request.From || (core.Vote.IsNone && core.Leader.IsNone) || future;
        // A learner may vote: it may have been promoted without knowing it yet (etcd issue 7625).
        bool granted = canVote && request.Last.IsUpToDateWith(LogToProtect());
        // A granted vote carries the requested term; a rejection carries our term, which the candidate may not know.
        Term term = granted ? request.Term : core.Term;
        VoteResponse response = new(core.Id, request.From, term, request.PreVote, granted);
        if (request.PreVote)
        {
            core.Send(response);
            return;
        }

        if (granted)
        {
            core.GrantVote(request.From);
        }

        core.SendAfterPersist(response);
    }

    public void HandleResponse(VoteResponse response)
    {
        bool mine = response.PreVote ? core.Role == Role.PreCandidate : core.Role == Role.Candidate;
        if (mine)
        {
            if (!response.PreVote && !response.Granted && core.Config.PreVote)
            {
                // The vote went to a rival. If the rival wins, our next pre-vote is rejected; if the vote is split, waiting a whole
                // election timeout only prolongs the outage. So retry early (Raft §5.2 leaves the timing open).
                core.CampaignSoon(core.Config.ElectionTicks / 2);
            }

            Record(response.From, response.Granted);
        }
    }

    /// <summary>Counts the candidate's vote for itself, now that the vote is on disk.</summary>
    public void OwnVotePersisted(Term term)
    {
        if (core.Role == Role.Candidate && core.Term == term)
        {
            Record(core.Id, true);
        }
    }

    private void Start(CampaignKind kind)
    {
        bool preVote = kind == CampaignKind.PreElection;
        if (preVote)
        {
            core.BecomePreCandidate();
        }
        else
        {
            core.BecomeCandidate();
            core.OwnVotePending = core.Term;
        }

        Term term = preVote ? core.Term.Next() : core.Term;
        ConfState conf = core.Members.State;
        foreach (MemberId id in conf.Members().Where(id => id != core.Id && conf.IsVoter(id)))
        {
            VoteRequest request = new(core.Id, id, term, core.Log.Last, preVote, kind == CampaignKind.Transfer);
            if (preVote)
            {
                core.Send(request);
            }
            else
            {
                // Request votes only when our log and vote are durable: a vote granted for entries that we then lose in a crash could
                // arrive late and elect us in the same term without them.
                core.SendAfterPersist(request);
            }
        }

        if (preVote)
        {
            Record(core.Id, true);
        }
    }

    private void Record(MemberId from, bool granted)
    {
        core.Members.RecordVote(from, granted);
        switch (core.Members.TallyVotes())
        {
            case VoteOutcome.Won when core.Role == Role.PreCandidate:
                Start(CampaignKind.Election);
                break;
            case VoteOutcome.Won:
                core.BecomeLeader();
                onWon();
                break;
            case VoteOutcome.Lost:
                // Keep the term: a rejection with a higher term has already raised it in RaftNode.TermGate.
                core.BecomeFollower(core.Term, MemberId.None);
                break;
        }
    }

    /// <summary>
    /// The position that a candidate's log must reach to get this member's vote. For a learner with no promotion in its log that is the
    /// commit index, because none of its later entries counts towards a quorum. A voter that has not heard of the learner's demotion still
    /// needs that vote, and a learner never campaigns: with a longer log it would block all elections.
    /// </summary>
    private LogPosition LogToProtect() =>
        core.Members.Find(core.Id) is { IsLearner: true } && core.Log.Applied >= core.Log.Snapshot.Index
            && !HasUnappliedConfChange(core.Log.Last.Index) && core.Log.TermAt(core.Log.Committed) is { } term
            ? new LogPosition(term, core.Log.Committed) : core.Log.Last;

    private bool HasUnappliedConfChange(LogIndex upTo)
    {
        for (LogIndex index = core.Log.Applied.Next(); index <= upTo; index = index.Next())
        {
            if (core.Log[index].Kind == EntryKind.ConfChange)
            {
                return true;
            }
        }

        return false;
    }
}
