using Google.Protobuf;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Server.Peers;

namespace Kapell.Etcd.Server.Comparison;

/// <summary>The leader's side of <c>--stop-if-corrupt</c>: stops the only member that differs, so that the others can write on.</summary>
internal sealed class CorruptMemberStop(SharedStore shared, PeerTransport transport)
{
    private static readonly TimeSpan PiecePause = TimeSpan.FromMilliseconds(5);

    /// <returns>False if the CORRUPT alarm must be raised instead. After true, the next round shows whether the member is gone.</returns>
    public async Task<bool> TryAsync(Difference difference, CancellationToken cancellation)
    {
        if (difference.Differing is not [var member])
        {
            return false;
        }

        PeerComparison rest = new(shared, transport, connected: true) { Ignored = member };
        if (member == rest.Self)
        {
            // Only a member that belongs to the majority can check the rest of it.
            await LeadershipTransfer.BeforeStoppingAsync(shared, transport.IsConnected);
            return shared.Replica.Raft.Role != Raft.Role.Leader;
        }

        // The member's successor copies one of the others. If they differ too, a wrong copy could become the majority.
        // If too few of them answer, stopping the member costs the quorum.
        if (!await AgreeAsync(rest, cancellation) || !HasQuorumWithout(member, rest.Self))
        {
            return false;
        }

        // A member that stops may do so before it answers.
        CompareRequest order = new() { Difference = difference.ToString(), KeysMax = 1 };
        return await rest.AskAsync(member, order, cancellation) is null or { StopsIfCorrupt: true };
    }

    private bool HasQuorumWithout(ulong member, ulong self)
    {
        ulong[] voters = shared.Reading(
            () => shared.Replica.Applier.Members.All.Where(static m => !m.IsLearner).Select(static m => m.ID).ToArray());
        return voters.Count(id => id != member && (id == self || transport.IsConnected(id))) > voters.Length / 2;
    }

    private async Task<bool> AgreeAsync(PeerComparison members, CancellationToken cancellation)
    {
        MemberComparison comparison = new(members);
        for (ByteString? next = ByteString.Empty; next is not null;)
        {
            PieceOutcome outcome = await comparison.PieceAsync(next, cancellation);
            if (outcome.Difference is not null || outcome.Compared <= members.Count / 2)
            {
                return false;
            }

            next = outcome.Next;
            await Task.Delay(PiecePause, shared.Time, cancellation);
        }

        return true;
    }
}
