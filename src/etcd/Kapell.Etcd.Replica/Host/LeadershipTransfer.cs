using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Rpc;
using Kapell.Raft;
using Role = Kapell.Raft.Role;

namespace Kapell.Etcd.Replica.Host;

/// <summary>Transfers leadership to another member.</summary>
internal static class LeadershipTransfer
{
    private static readonly TimeSpan Patience = TimeSpan.FromMilliseconds(ReplicaTurns.RequestMilliseconds);
    private static readonly TimeSpan PatienceAtTheEnd = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan Look = TimeSpan.FromMilliseconds(25);

    /// <summary>Transfers leadership and waits until the successor leads; returns the error, or null.</summary>
    /// <remarks>etcd: server/etcdserver/server.go MoveLeader</remarks>
    public static async Task<EtcdError?> ToAsync(SharedStore shared, MemberId successor, CancellationToken cancellation)
    {
        EtcdError? refusal = await shared.OwnAsync(
            replica => replica.Raft.Role != Role.Leader ? EtcdError.NotLeader
                : !replica.Raft.ConfState.Voters.Contains(successor) ? EtcdError.BadLeaderTransferee
                : replica.Raft.TransferLeadership(successor) ? null : EtcdError.NoLeader,
            cancellation);
        long begun = shared.Time.GetTimestamp();
        while (refusal is null && shared.Replica.Raft.Leader != successor)
        {
            if (shared.Time.GetElapsedTime(begun) > Patience)
            {
                return EtcdError.TimeoutLeaderTransfer;
            }

            await Task.Delay(Look, shared.Time, cancellation);
        }

        return refusal;
    }

    /// <summary>
    /// Before a leader stops, transfers leadership to the most up-to-date connected voter, so the cluster need not wait for an election
    /// timeout. Returns when that voter leads or after one second, and at once if no voter qualifies.
    /// </summary>
    /// <remarks>etcd: server/etcdserver/server.go TryTransferLeadershipOnShutdown</remarks>
    public static async Task BeforeStoppingAsync(SharedStore shared, Func<ulong, bool> isConnected)
    {
        using CancellationTokenSource late = new(PatienceAtTheEnd, shared.Time);
        try
        {
            MemberId successor = await shared.OwnAsync(
                replica => replica.Raft.Role != Role.Leader ? MemberId.None : replica.Raft.Status().Members
                    .Where(m => m.Id != replica.Raft.Id && replica.Raft.ConfState.Voters.Contains(m.Id) && isConnected(m.Id.Value))
                    .OrderByDescending(static m => m.Match.Value).ThenBy(static m => m.Id).Select(static m => m.Id).FirstOrDefault(),
                late.Token);
            if (!successor.IsNone)
            {
                await ToAsync(shared, successor, late.Token);
            }
        }
        catch (Exception e) when (e is OperationCanceledException or TimeoutException)
        {
            // The transfer timed out: the other members will hold an ordinary election.
            return;
        }
    }
}
