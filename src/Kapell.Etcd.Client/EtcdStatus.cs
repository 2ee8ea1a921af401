using Grpc.Core;
using Kapell.Etcd.Protocol;

namespace Kapell.Etcd.Client;

/// <summary>What one member of a store says of itself.</summary>
/// <param name="Member">Its id.</param>
/// <param name="Leader">Id of the member that it follows, or its own; 0 without a leader.</param>
/// <param name="Term">Raft's term.</param>
/// <param name="LogIndex">Position of the last committed entry that it knows.</param>
/// <param name="AppliedIndex">Position of the last entry that it has applied.</param>
/// <param name="Revision">Of the newest change in its store.</param>
public sealed record EtcdStatus(ulong Member, ulong Leader, ulong Term, ulong LogIndex, ulong AppliedIndex, long Revision)
{
    /// <summary>True if the member is a learner: it replicates the store and does not vote.</summary>
    public bool IsLearner { get; init; }

    /// <summary>Asks the first endpoint of the options, and no other one.</summary>
    /// <returns>Null when it does not answer within <see cref="EtcdClientOptions.CallTimeout"/>.</returns>
    public static async Task<EtcdStatus?> ReadAsync(EtcdClientOptions options, TimeProvider time, CancellationToken cancellation)
    {
        using EtcdConnections connections = new(options);
        CallOptions call = new(deadline: (time.GetUtcNow() + options.CallTimeout).UtcDateTime, cancellationToken: cancellation);
        try
        {
            StatusResponse status = await new Maintenance.MaintenanceClient(connections.Current.Channel).StatusAsync(new StatusRequest(),
                call);
            return new EtcdStatus(status.Header.MemberId, status.Leader, status.RaftTerm, status.RaftIndex, status.RaftAppliedIndex,
                status.Header.Revision) { IsLearner = status.IsLearner };
        }
        catch (RpcException) when (!cancellation.IsCancellationRequested)
        {
            return null;
        }
    }
}
