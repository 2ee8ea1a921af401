using Kapell.Base;

namespace Kapell.Raft;

/// <summary>The state all roles share (Raft figure 2), the transitions between roles, and the outbox.</summary>
internal sealed class RaftCore
{
    public RaftCore(RaftConfig config, RaftStart start)
    {
        config.Validate();
        Config = config;
        Log = new RaftLog(start.Snapshot.Position, start.Entries, config.LooseEntriesMin);
        Members = new Membership(config.Id, config.InflightMax, config.InflightBytesMax);
        Members.SwitchTo(start.Snapshot.ConfState, Log.Last.Index);
        Term = start.HardState.Term;
        Vote = start.HardState.Vote;
        if (Log.Last.Term > Term)
        {
            // A torn write: the entries of a new term reached the disk, its hard state did not. We have not voted in it.
            Term = Log.Last.Term;
            Vote = MemberId.None;
        }

        if (start.HardState.Commit > Log.Committed)
        {
            Log.CommitTo(start.HardState.Commit);
        }

        BecomeFollower(Term, MemberId.None);
    }

    public RaftConfig Config { get; }

    public MemberId Id => Config.Id;

    public RaftLog Log { get; }

    public Membership Members { get; }

    public Term Term { get; private set; }

    public MemberId Vote { get; private set; }

    public MemberId Leader { get; private set; }

    public Role Role { get; private set; }

    /// <summary>Ticks since the last message from the leader; on a leader, since the last quorum check.</summary>
    public int ElectionElapsed { get; set; }

    public int HeartbeatElapsed { get; set; }

    /// <summary>The randomized election timeout in ticks, in [ElectionTicks, 2 * ElectionTicks).</summary>
    public int ElectionTimeout { get; private set; }

    public List<Message> Messages { get; } = [];

    public List<Message> MessagesAfterPersist { get; } = [];

    public List<ReadState> ReadStates { get; } = [];

    /// <summary>The term of the candidate's vote for itself, which counts only when the next <see cref="Ready"/> is persisted.</summary>
    public Term? OwnVotePending { get; set; }

    /// <summary>A snapshot from the leader that has not been handed to the host in a <see cref="Ready"/> yet.</summary>
    public SnapshotMetadata? SnapshotPending { get; set; }

    /// <summary>True while the host installs a snapshot from the leader.</summary>
    public bool SnapshotInProgress { get; set; }

    /// <summary>Writes handed to the host and not yet reported as persisted, oldest first.</summary>
    public Queue<InflightWrite> Writes { get; } = new();

    public HardState HardState => new(Term, Vote, Log.Committed);

    public SoftState SoftState => new(Leader, Role);

    public bool IsSelfMember => Members.Find(Id) is not null;

    /// <summary>True if this member may campaign: it is a voter and is not installing a snapshot.</summary>
    public bool IsPromotable =>
        Members.Find(Id) is { IsLearner: false } && SnapshotPending is null && !SnapshotInProgress;

    /// <summary>Queues a message that may be sent before the pending state is persisted.</summary>
    public void Send(Message message)
    {
        Check.That(message.To != Id);
        Messages.Add(message);
    }

    /// <summary>Queues a vote, vote request or append response, which is sent only after the state is on disk (thesis §3.8).</summary>
    public void SendAfterPersist(Message message)
    {
        Check.That(message.To != Id);
        if (message is AppendResponse { Accepted: true } next && MessagesAfterPersist.Count > 0
            && MessagesAfterPersist[^1] is AppendResponse { Accepted: true } last && last.To == next.To && last.Term == next.Term)
        {
            // Coalesce acknowledgements: a match up to an index implies all earlier ones, so the leader needs only the highest.
            MessagesAfterPersist[^1] = next.Index >= last.Index ? next : last;
            return;
        }

        MessagesAfterPersist.Add(message);
    }

    public void BecomeFollower(Term term, MemberId leader)
    {
        Reset(term);
        Leader = leader;
        Role = Role.Follower;
    }

    /// <summary>Starts a pre-vote, which changes neither term nor vote (thesis §9.6).</summary>
    public void BecomePreCandidate()
    {
        Check.That(Role != Role.Leader);
        Members.ResetVotes();
        Leader = MemberId.None;
        Role = Role.PreCandidate;
    }

    public void BecomeCandidate()
    {
        Check.That(Role != Role.Leader);
        Reset(Term.Next());
        Vote = Id;
        Role = Role.Candidate;
    }

    public void BecomeLeader()
    {
        Check.That(Role == Role.Candidate);
        Reset(Term);
        Leader = Id;
        Role = Role.Leader;
        Progress self = Members.Find(Id)!; // A candidate is a voter, so it has a Progress.
        self.BecomeReplicate();
        self.RecentActive = true;
    }

    public void GrantVote(MemberId candidate)
    {
        Check.That(Vote.IsNone || Vote == candidate);
        Vote = candidate;
        ElectionElapsed = 0;
    }

    /// <summary>Forgets the leader and campaigns within a few ticks, randomized so that followers do not start together.</summary>
    public void LeaderLost()
    {
        Leader = MemberId.None;
        CampaignSoon(Config.ElectionTicks / 3);
    }

    /// <summary>Moves the election timeout to between 1 and <paramref name="ticksMax"/> ticks from now, unless it is due sooner.</summary>
    public void CampaignSoon(int ticksMax)
    {
        int soon = 1 + Config.Prng.NextInt(0, Math.Max(1, ticksMax));
        ElectionElapsed = Math.Max(ElectionElapsed, ElectionTimeout - soon);
    }

    /// <summary>Appends entries to the log. If they replace others, lowers the index that in-flight writes will make durable.</summary>
    public void AppendToLog(IReadOnlyList<Entry> entries)
    {
        if (entries.Count == 0)
        {
            return;
        }

        LogIndex kept = entries[0].Index.Previous();
        if (entries[0].Index <= Log.Last.Index)
        {
            // An in-flight write may hold entries that are replaced now: it makes only the entries before them durable.
            foreach (InflightWrite write in Writes)
            {
                write.Last = LogIndex.Min(write.Last, kept);
            }
        }

        Log.Append(entries);
    }

    private void Reset(Term term)
    {
        Check.That(term >= Term);
        if (term != Term)
        {
            Term = term;
            Vote = MemberId.None;
        }

        Leader = MemberId.None;
        ElectionElapsed = 0;
        HeartbeatElapsed = 0;
        ElectionTimeout = Config.ElectionTicks + Config.Prng.NextInt(0, Config.ElectionTicks);
        OwnVotePending = null;
        Members.ResetVotes();
        Members.ResetProgress(Log.Last.Index, Log.Durable);
    }
}

/// <summary>The effects that take place when the host reports one <see cref="Ready"/> as persisted.</summary>
internal sealed class InflightWrite(ulong number)
{
    public ulong Number { get; } = number;

    /// <summary>The last log index that this write makes durable.</summary>
    public LogIndex Last { get; set; }

    public Term? OwnVote { get; init; }

    public SnapshotMetadata? Snapshot { get; init; }
}
