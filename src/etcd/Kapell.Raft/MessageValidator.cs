namespace Kapell.Raft;

/// <summary>Validates an incoming message before it can change any state.</summary>
internal static class MessageValidator
{
    // More elections than a cluster can hold while a member is offline: a message with a larger jump in term is malformed.
    private const ulong TermLeapMax = 1UL << 32;

    /// <summary>An index that no real log reaches; arithmetic on indexes up to it cannot overflow.</summary>
    private const ulong IndexMax = 1UL << 62;

    public static StepResult Judge(RaftCore core, Message message)
    {
        if (message.To != core.Id || message.From == core.Id || message.From.IsNone || !IsPossible(core, message))
        {
            return StepResult.Malformed;
        }

        bool forMembers = message.IsResponse || message is ForwardedProposal or ReadIndexRequest or TransferRequest;
        if (forMembers && core.Members.Find(message.From) is null)
        {
            return StepResult.NotMember;
        }

        bool wellFormed = message switch
        {
            ForwardedProposal m => m.Term == Term.Zero && m.Entries.Count > 0,
            ReadIndexRequest or TransferRequest => message.Term == Term.Zero,
            AppendRequest m => m.Term > Term.Zero && Follow(m),
            InstallSnapshot m => m.Term > Term.Zero && m.Snapshot.Position.Term <= m.Term && !m.Snapshot.ConfState.Voters.IsEmpty,
            _ => message.Term > Term.Zero,
        };
        return wellFormed ? StepResult.Taken : StepResult.Malformed;
    }

    public static void AnswerOlderTerm(RaftCore core, Message message)
    {
        switch (message)
        {
            // Send our term to a leader of an older term. Otherwise a member that raised its term in a partition could neither rejoin nor
            // win, because its vote requests are ignored.
            // etcd-io/raft: raft.go Step
            case AppendRequest or Heartbeat when core.Config.CheckQuorum || core.Config.PreVote:
                core.SendAfterPersist(
                    new AppendResponse(core.Id, message.From, core.Term, false, LogIndex.Zero, default));
                break;

            // A pre-candidate with an older term but a newer log must learn our term, or no election can succeed.
            case VoteRequest { PreVote: true }:
                core.Send(new VoteResponse(core.Id, message.From, core.Term, true, false));
                break;
        }
    }

    /// <summary>True if the message's term and indexes are within the range that a real cluster can reach.</summary>
    private static bool IsPossible(RaftCore core, Message message)
    {
        ulong index = message switch
        {
            AppendRequest m => Math.Max(m.Commit.Value, m.Previous.Index.Value),
            AppendResponse m => Math.Max(m.Index.Value, m.Hint.Index.Value),
            Heartbeat m => m.Commit.Value,
            InstallSnapshot m => m.Snapshot.Position.Index.Value,
            ReadIndexResponse m => m.Index.Value,
            VoteRequest m => m.Last.Index.Value,
            _ => 0,
        };
        return index <= IndexMax && (message.Term <= core.Term || message.Term.Value - core.Term.Value <= TermLeapMax);
    }

    /// <summary>True if the entries follow the previous position without gaps and their terms never decrease.</summary>
    private static bool Follow(AppendRequest request)
    {
        LogPosition previous = request.Previous;
        foreach (Entry entry in request.Entries)
        {
            if (entry.Index != previous.Index.Next() || entry.Term < previous.Term || entry.Kind > EntryKind.ConfChange)
            {
                return false;
            }

            previous = entry.Position;
        }

        return previous.Term <= request.Term;
    }
}
