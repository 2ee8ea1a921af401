using Grpc.Core;
using Kapell.Etcd.Protocol;

namespace Kapell.Etcd.Client;

/// <summary>An etcd member and the status that it reports.</summary>
/// <param name="Name">The member's name; empty if it has not started yet.</param>
/// <param name="Status">The member's status; null if it does not answer.</param>
public sealed record EtcdMemberState(string Name, ulong Id, bool IsLearner, EtcdStatus? Status)
{
    /// <summary>Gets the member list from the first endpoint that answers, then reads all members' statuses in parallel.</summary>
    /// <returns>An empty list if no endpoint answers within <see cref="EtcdClientOptions.CallTimeout"/>.</returns>
    public static async Task<IReadOnlyList<EtcdMemberState>> ReadAllAsync(EtcdClientOptions options, TimeProvider time,
        CancellationToken cancellation)
    {
        ArgumentNullException.ThrowIfNull(options);
        ArgumentNullException.ThrowIfNull(time);
        foreach (string endpoint in options.Endpoints)
        {
            if (await MembersAsync(options with { Endpoints = [endpoint] }, time, cancellation).ConfigureAwait(false) is { } members)
            {
                return await Task.WhenAll(members.Select(async m => new EtcdMemberState(m.Name, m.ID, m.IsLearner,
                    m.ClientURLs.Count == 0 ? null : await EtcdStatus.ReadAsync(options with { Endpoints = [.. m.ClientURLs] }, time,
                        cancellation).ConfigureAwait(false)))).ConfigureAwait(false);
            }
        }

        return [];
    }

    private static async Task<IReadOnlyList<Member>?> MembersAsync(EtcdClientOptions options, TimeProvider time,
        CancellationToken cancellation)
    {
        using EtcdConnections connections = new(options);
        CallOptions call = new(deadline: (time.GetUtcNow() + options.CallTimeout).UtcDateTime, cancellationToken: cancellation);
        try
        {
            return (await new Cluster.ClusterClient(connections.Current.Channel).MemberListAsync(
                new MemberListRequest { Linearizable = false }, call).ConfigureAwait(false)).Members;
        }
        catch (RpcException) when (!cancellation.IsCancellationRequested)
        {
            return null;
        }
    }
}
