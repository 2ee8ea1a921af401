using System.Globalization;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Cluster.Servers;

/// <summary>
/// Finds the machines that were started as servers, and so hold the cluster's keys. The member list is not enough: after a recovery or
/// restore it lacks the lost servers. Their <see cref="StartMarks"/> are still in the store.
/// </summary>
internal static class KeyHolders
{
    /// <exception cref="Etcd.Client.EtcdException">No member answers.</exception>
    public static async Task<IReadOnlyList<string>> ReadAsync(StoreMembers members, int etcdPort, KubeClient client, TimeProvider time,
        CancellationToken stopping) =>
        Of((await new StoreNotes(members, etcdPort, StartMarks.Prefix, time).ReadAsync(isFresh: false, stopping))
            .ToDictionary(static n => n.Key, static n => n.Value.Text), await NodeRemoval.TimesAsync(client, stopping));

    /// <param name="marks">The last start mark of each server, which ends with its time.</param>
    /// <param name="removals">The time of each machine's removal, which has dealt with the keys that it had by then.</param>
    public static IReadOnlyList<string> Of(IReadOnlyDictionary<string, string> marks, IReadOnlyDictionary<string, string> removals) =>
    [
        .. marks.Where(mark => !(KubeTime.TryParse(removals.GetValueOrDefault(mark.Key, ""), out DateTimeOffset removed)
                && DateTimeOffset.TryParse(mark.Value.Split(", ")[^1], CultureInfo.InvariantCulture, out DateTimeOffset started)
                && started <= removed))
            .Select(static mark => mark.Key).Order(StringComparer.Ordinal),
    ];
}
