using Kapell.Raft;
using Role = Kapell.Raft.Role;

namespace Kapell.Etcd.Replica.Machine;

/// <summary>
/// Tracks the last moment at which this member was certainly the leader: the start of the newest heartbeat round that a majority
/// acknowledged. A newer leader can only have been elected after that, because one of those members voted after it acknowledged. This needs
/// only the local clock; etcd instead assumes that a leader whose own clock still ticks is still the leader.
/// </summary>
/// <remarks>etcd: server/etcdserver/v3_server.go ensureLeadership</remarks>
internal sealed class LeadershipProof
{
    private readonly Queue<(Term Term, ulong Round, long At)> _begun = new();
    private (Term Term, long At)? _proven;
    private ulong _rounds;

    /// <summary>
    /// Records the start of a new heartbeat round, if any. Call it after each Raft tick, with the tick's time in milliseconds.
    /// </summary>
    public void Ticked(RaftNode raft, long now)
    {
        if (raft.HeartbeatRounds != _rounds)
        {
            _rounds = raft.HeartbeatRounds;
            _begun.Enqueue((raft.Term, _rounds, now));
        }

        TakeConfirmed(raft);
    }

    /// <summary>True if this member's leadership is confirmed for some moment within the last <paramref name="milliseconds"/>.</summary>
    public bool Holds(RaftNode raft, long now, long milliseconds)
    {
        if (raft.Role != Role.Leader)
        {
            return false;
        }

        TakeConfirmed(raft);
        return raft.ConfState.IsSingleVoter || (_proven is { } proven && proven.Term == raft.Term && now - proven.At <= milliseconds);
    }

    private void TakeConfirmed(RaftNode raft)
    {
        while (_begun.TryPeek(out (Term Term, ulong Round, long At) next) && (next.Round <= raft.ConfirmedRound || next.Term != raft.Term))
        {
            _begun.Dequeue();
            _proven = next.Round <= raft.ConfirmedRound ? (next.Term, next.At) : _proven;
        }
    }
}
