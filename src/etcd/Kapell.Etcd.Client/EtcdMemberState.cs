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
        using MemberStates states = new(options, time);
        return await states.ReadAsync(cancellation).ConfigureAwait(false);
    }
}
