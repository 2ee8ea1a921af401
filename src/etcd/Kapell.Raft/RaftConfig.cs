using Kapell.Base;

namespace Kapell.Raft;

/// <summary>The settings of one Raft member. Time is counted in calls of <see cref="RaftNode.Tick"/>.</summary>
public sealed record RaftConfig
{
    /// <summary>The ID of this member; must not be zero.</summary>
    public required MemberId Id { get; init; }

    /// <summary>Randomizes the election timeouts, so that members do not campaign at the same time (Raft §5.2).</summary>
    public required Prng Prng { get; init; }

    /// <summary>
    /// The minimum election timeout: a follower campaigns after one to two times this many ticks without a leader. Must exceed
    /// <see cref="HeartbeatTicks"/>; ten times is usual.
    /// </summary>
    public int ElectionTicks { get; init; } = 10;

    /// <summary>The number of ticks between the leader's heartbeats.</summary>
    public int HeartbeatTicks { get; init; } = 1;

    /// <summary>
    /// Enables pre-vote: a member raises its term only if it could win, so it cannot depose the leader after a partition.
    /// </summary>
    public bool PreVote { get; init; } = true;

    /// <summary>
    /// Makes a leader step down after an election timeout without responses from a majority, and followers ignore vote requests while they
    /// hear from a leader.
    /// </summary>
    public bool CheckQuorum { get; init; } = true;

    /// <summary>The maximum number of entries in one append message.</summary>
    public int EntriesPerMessageMax { get; init; } = 4096;

    /// <summary>The maximum payload of one append message in bytes; a single larger entry is still sent.</summary>
    public long BytesPerMessageMax { get; init; } = 512 * 1024;

    /// <summary>The maximum number of unacknowledged append messages to one follower.</summary>
    public int InflightMax { get; init; } = 512;

    /// <summary>
    /// The maximum payload of unacknowledged append messages to one follower, in bytes; a single larger message is still sent.
    /// </summary>
    public long InflightBytesMax { get; init; } = 64L << 20;

    /// <summary>The limit on uncommitted bytes above which proposals are refused. Bounds the memory of a leader without a quorum.</summary>
    public long UncommittedBytesMax { get; init; } = 1L << 30;

    /// <summary>The maximum payload of committed entries in one <see cref="Ready"/>, so that applying does not starve other work.</summary>
    public long CommittedBytesPerReadyMax { get; init; } = 16L << 20;

    /// <summary>
    /// How many of the newest applied entries stay unpacked, so they can be sent without a copy. Older entries are packed into large
    /// buffers to relieve the garbage collector.
    /// </summary>
    public int LooseEntriesMin { get; init; } = 256;

    /// <summary>
    /// The maximum number of ReadIndex requests that await confirmation; more are dropped. One request can serve many reads.
    /// </summary>
    public int PendingReadsMax { get; init; } = 65536;

    internal void Validate()
    {
        Check.That(!Id.IsNone);
        Check.That(HeartbeatTicks > 0);
        Check.That(ElectionTicks > HeartbeatTicks);
        Check.That(EntriesPerMessageMax > 0);
        Check.That(BytesPerMessageMax > 0);
        Check.That(InflightMax > 0);
        Check.That(InflightBytesMax > 0);
        Check.That(UncommittedBytesMax > 0);
        Check.That(CommittedBytesPerReadyMax > 0);
        Check.That(LooseEntriesMin > 0);
        Check.That(PendingReadsMax > 0);
    }
}
