using System.Runtime.CompilerServices;
using Kapell.Cluster.DataFolder;
using Kapell.Etcd.Client;
using StatusResponse = Kapell.Etcd.Protocol.StatusResponse;

namespace Kapell.Cluster.Servers;

/// <summary>Warns before objects fill the store's quota, and names the kinds and namespaces that take the most space.</summary>
internal sealed class StoreRoom(KeptClient<EtcdClient> store)
{
    public const string DutyName = "quota";

    /// <summary>The keys that a full store still accepts: heartbeats, and the objects that a start or an upgrade creates.</summary>
    public static readonly string[] ReservedPrefixes =
    [
        Lifecycle.Notes.Prefix, "compact_rev_key",
        .. ((string[])["masterleases/", "leases/kube-system/", "leases/kube-node-lease/", "minions/", "csinodes/", "clusterroles/",
            "clusterrolebindings/", "roles/kube-", "rolebindings/kube-", "serviceaccounts/kube-system/", "configmaps/kube-system/",
            "configmaps/kube-public/", "secrets/kube-system/", "certificatesigningrequests/", "apiregistration.k8s.io/",
            "apiextensions.k8s.io/", "flowschemas/", "prioritylevelconfigurations/", "priorityclasses/", "storageclasses/",
            "ingressclasses/", "servicecidrs/", "ipaddresses/", "services/specs/kube-system/", "endpointslices/kube-system/",
            "endpointslices/default/kubernetes", "services/endpoints/default/kubernetes"]).Select(static kind => "/registry/" + kind),
    ];

    private const int WarningPercent = 80;
    private const int RecountPercent = 5;
    private const int NamesPerPage = 8192;
    private const int ValuesPerPage = 32; // an object may have 1.5 MiB
    private const int Named = 3;

    private (long Percent, string Largest)? _counted;

    /// <exception cref="UpException">The store is full, or nearly.</exception>
    public async Task CheckAsync(CancellationToken stopping)
    {
        StatusResponse status = await store.UseAsync(client => StoreMembers.StatusAsync(client, stopping));
        long percent = status.DbSizeQuota > 0 ? 100 * status.DbSizeInUse / status.DbSizeQuota : 0;
        if (percent < WarningPercent)
        {
            _counted = null;
            return;
        }

        if (_counted is not { } counted || Math.Abs(percent - counted.Percent) >= RecountPercent)
        {
            _counted = counted = (percent, await store.UseAsync(client => FindLargestAsync(client, stopping)));
        }

        throw new UpException(
            $"objects fill {percent}% of the store's quota of {status.DbSizeQuota >> 20} MiB, and a full store refuses new ones. "
                + counted.Largest,
            "delete objects, or raise the quota on each server with --etcd-arg quota-backend-bytes=BYTES");
    }

    /// <summary>Splits a key such as <c>/registry/GROUP/PLURAL/NAMESPACE/NAME</c>. Built-in kinds have no group.</summary>
    private static (string Kind, string? Namespace) PlaceOf(string key) => key.Split('/') switch
    {
        ["", "registry", "services", "endpoints", var space, _] => ("endpoints", space),
        ["", "registry", "services", _, var space, _] => ("services", space),
        ["", "registry", "minions", _] => ("nodes", null),
        ["", "registry", var group, var plural, var space, _] => ($"{plural}.{group}", space),
        ["", "registry", var group, var plural, _] when group.Contains('.') => ($"{plural}.{group}", null),
        ["", "registry", var plural, var space, _] => (plural, space),
        ["", "registry", var plural, _] => (plural, null),
        _ => ("other keys", null),
    };

    private static async Task<string> FindLargestAsync(EtcdClient client, CancellationToken stopping)
    {
        Dictionary<string, long> kinds = [];
        Dictionary<string, long> namespaces = [];
        await foreach (EtcdEntry entry in ReadAllAsync(client, stopping))
        {
            (string kind, string? space) = PlaceOf(entry.KeyText());
            kinds[kind] = kinds.GetValueOrDefault(kind) + entry.Value.Length;
            if (space is not null)
            {
                namespaces[space] = namespaces.GetValueOrDefault(space) + entry.Value.Length;
            }
        }

        return $"Largest kinds: {Largest(kinds)}. Largest namespaces: {Largest(namespaces)}";
    }

    /// <summary>Reads the names first, because the store counts all remaining keys for each page of an open range.</summary>
    private static async IAsyncEnumerable<EtcdEntry> ReadAllAsync(EtcdClient client, [EnumeratorCancellation] CancellationToken stopping)
    {
        byte[] from = [0];
        EtcdRangeResult names;
        do
        {
            EtcdRange rest = new(from) { End = new byte[1], Limit = NamesPerPage, KeysOnly = true, Serializable = true };
            names = await client.RangeAsync(rest, stopping);
            foreach (EtcdEntry[] page in names.Entries.Chunk(ValuesPerPage))
            {
                from = [.. page[^1].Key.Span, 0];
                EtcdRange values = new(page[0].Key) { End = from, Serializable = true };
                foreach (EtcdEntry entry in (await client.RangeAsync(values, stopping)).Entries)
                {
                    yield return entry;
                }
            }
        }
        while (names.More);
    }

    private static string Largest(Dictionary<string, long> bytes) =>
        string.Join(", ", bytes.OrderByDescending(static b => b.Value).Take(Named)
            .Select(static b => $"{b.Key} {b.Value / 1048576.0:0.0} MiB"));
}
