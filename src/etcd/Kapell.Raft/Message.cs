namespace Kapell.Raft;

/// <summary>
/// A Raft message between members; the derived records in this assembly are the only kinds. <see cref="ForwardedProposal"/>,
/// <see cref="ReadIndexRequest"/> and <see cref="TransferRequest"/> belong to no term and carry term zero.
/// </summary>
public abstract record Message(MemberId From, MemberId To, Term Term)
{
    /// <summary>True for responses, which are dropped if their sender is not a member.</summary>
    public virtual bool IsResponse => false;
}

/// <summary>Requests a vote in <see cref="Message.Term"/> (Raft §5.2), or a pre-vote, which changes no state (thesis §9.6).</summary>
/// <param name="ByTransfer">True in a leadership transfer: voters ignore the current leader's lease (thesis §3.10).</param>
public sealed record VoteRequest(MemberId From, MemberId To, Term Term, LogPosition Last, bool PreVote, bool ByTransfer)
    : Message(From, To, Term);

/// <summary>Grants or rejects a vote or a pre-vote.</summary>
public sealed record VoteResponse(MemberId From, MemberId To, Term Term, bool PreVote, bool Granted) : Message(From, To, Term)
{
    /// <inheritdoc/>
    public override bool IsResponse => true;
}

/// <summary>AppendEntries: the entries that follow <paramref name="Previous"/>, and the leader's commit index (Raft §5.3).</summary>
public sealed record AppendRequest(
    MemberId From, MemberId To, Term Term, LogPosition Previous, LogIndex Commit, IReadOnlyList<Entry> Entries)
    : Message(From, To, Term);

/// <summary>
/// The response to an <see cref="AppendRequest"/>. If accepted, the sender's log matches the leader's up to <paramref name="Index"/>. If
/// rejected, it has no matching entry at <paramref name="Index"/>, and <paramref name="Hint"/> is the highest position where the logs may
/// match (Raft §5.3).
/// </summary>
public sealed record AppendResponse(MemberId From, MemberId To, Term Term, bool Accepted, LogIndex Index, LogPosition Hint)
    : Message(From, To, Term)
{
    /// <inheritdoc/>
    public override bool IsResponse => true;
}

/// <summary>The leader's heartbeat: resets the follower's election timer and advances its commit index.</summary>
/// <param name="ReadPosition">The newest pending read that a response confirms; 0 for none (thesis §6.4).</param>
public sealed record Heartbeat(MemberId From, MemberId To, Term Term, LogIndex Commit, ulong ReadPosition) : Message(From, To, Term);

/// <summary>The response to a <see cref="Heartbeat"/>, which echoes its read position.</summary>
public sealed record HeartbeatResponse(MemberId From, MemberId To, Term Term, ulong ReadPosition) : Message(From, To, Term)
{
    /// <inheritdoc/>
    public override bool IsResponse => true;
}

/// <summary>
/// Announces a snapshot to a follower that needs compacted entries. The host streams this checkpoint (or a newer one, replacing the
/// metadata) and passes the message to the receiver's <see cref="RaftNode.Step"/> only once the checkpoint is stored there and verified.
/// </summary>
public sealed record InstallSnapshot(MemberId From, MemberId To, Term Term, SnapshotMetadata Snapshot) : Message(From, To, Term);

/// <summary>A follower asks the leader for the index that it must apply before a linearizable read (thesis §6.4).</summary>
public sealed record ReadIndexRequest(MemberId From, MemberId To, ulong Context) : Message(From, To, Term.Zero);

/// <summary>The leader's response to a <see cref="ReadIndexRequest"/>: the index that the follower must apply before it reads.</summary>
public sealed record ReadIndexResponse(MemberId From, MemberId To, Term Term, ulong Context, LogIndex Index) : Message(From, To, Term)
{
    /// <inheritdoc/>
    public override bool IsResponse => true;
}

/// <summary>Tells the target of a leadership transfer to start an election immediately (thesis §3.10).</summary>
public sealed record TimeoutNow(MemberId From, MemberId To, Term Term) : Message(From, To, Term);

/// <summary>Proposals that a follower forwards to the leader. The message may be lost; the client then times out.</summary>
public sealed record ForwardedProposal(MemberId From, MemberId To, IReadOnlyList<ProposedEntry> Entries) : Message(From, To, Term.Zero);

/// <summary>A request for a leadership transfer that a follower forwards to the leader.</summary>
public sealed record TransferRequest(MemberId From, MemberId To, MemberId Successor) : Message(From, To, Term.Zero);
