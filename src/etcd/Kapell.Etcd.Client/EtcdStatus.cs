using Grpc.Core;
using Kapell.Etcd.Protocol;

namespace Kapell.Etcd.Client;

/// <summary>The status that one etcd member reports.</summary>
/// <param name="Member">The member's id.</param>
/// <param name="Leader">The id of the leader as this member knows it; 0 without a leader.</param>
/// <param name="Term">The current Raft term.</param>
/// <param name="LogIndex">The member's Raft commit index.</param>
/// <param name="AppliedIndex">The index of the last Raft entry that the member has applied.</param>
/// <param name="Revision">The current revision of the member's store.</param>
public sealed record EtcdStatus(ulong Member, ulong Leader, ulong Term, ulong LogIndex, ulong AppliedIndex, long Revision)
{
    /// <summary>True if the member is a learner: it replicates the store and does not vote.</summary>
    public bool IsLearner { get; init; }

    /// <summary>The version of etcd that the member reports.</summary>
    internal string Version { get; init; } = "";

    /// <summary>Reads the status of the first endpoint in the options, without failover.</summary>
    /// <returns>Null if the endpoint does not answer within <see cref="EtcdClientOptions.CallTimeout"/>.</returns>
    public static async Task<EtcdStatus?> ReadAsync(EtcdClientOptions options, TimeProvider time, CancellationToken cancellation)
    {
        ArgumentNullException.ThrowIfNull(time);
        using EtcdConnections connections = new(options);
        CallOptions call = new(deadline: (time.GetUtcNow() + options.CallTimeout).UtcDateTime, cancellationToken: cancellation);
        try
        {
            return Of(await new Maintenance.MaintenanceClient(connections.Current.Channel).StatusAsync(new StatusRequest(), call)
                .ConfigureAwait(false));
        }
        catch (RpcException) when (!cancellation.IsCancellationRequested)
        {
            return null;
        }
    }

    internal static EtcdStatus Of(StatusResponse status) => new(status.Header.MemberId, status.Leader, status.RaftTerm, status.RaftIndex,
        status.RaftAppliedIndex, status.Header.Revision) { IsLearner = status.IsLearner, Version = status.Version };
}
