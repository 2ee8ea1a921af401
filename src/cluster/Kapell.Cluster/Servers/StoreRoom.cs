using System.Runtime.CompilerServices;
using Kapell.Cluster.DataFolder;
using Kapell.Etcd.Client;
using Kapell.Storage.Memory;
using StatusResponse = Kapell.Etcd.Protocol.StatusResponse;

namespace Kapell.Cluster.Servers;

/// <summary>Warns before objects fill the store's quota or the server's memory, and names the largest kinds and namespaces.</summary>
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
    private const int ValuesPerPage = 256;
    private const int Named = 3;

    private (long Bytes, string Largest)? _counted;

    /// <summary>The memory of the process that holds the store; null to check only the quota.</summary>
    public (MemoryBudget Budget, TimeProvider Time)? Memory { get; init; }

    /// <exception cref="UpException">The store is full, or nearly.</exception>
    public async Task CheckAsync(CancellationToken stopping)
    {
        StatusResponse status = await store.UseAsync(client => StoreMembers.StatusAsync(client, stopping));
        long percent = status.DbSizeQuota > 0 ? 100 * status.DbSizeInUse / status.DbSizeQuota : 0;
        string? shortage = MemoryShortage(status.DbSizeInUse);
        if (percent < WarningPercent && shortage is null)
        {
            _counted = null;
            return;
        }

        if (_counted is not { } counted || 100 * Math.Abs(status.DbSizeInUse - counted.Bytes) >= RecountPercent * counted.Bytes)
        {
            _counted = counted = (status.DbSizeInUse, await store.UseAsync(client => FindLargestAsync(client, stopping)));
        }

        if (percent < WarningPercent)
        {
            throw new UpException($"{shortage}. {counted.Largest}", "delete objects, or give each server more memory and restart it");
        }

        throw new UpException(
            $"objects fill {percent}% of the store's quota of {status.DbSizeQuota >> 20} MiB, and a full store refuses new ones. "
                + counted.Largest,
            "delete objects, or raise the quota on each server with --etcd-arg quota-backend-bytes=BYTES");
    }

    private string? MemoryShortage(long storeBytes)
    {
        if (Memory is not var (budget, time) || budget.IsNegligible(storeBytes))
        {
            return null;
        }

        long enough = budget.Headroom / 2;
        long room = budget.MeasureRoom(enough, time);
        return room >= enough ? null
            : $"objects nearly fill this server's memory of {budget.Bytes >> 20} MiB, and a full server refuses new ones";
    }

    private static async Task<string> FindLargestAsync(EtcdClient client, CancellationToken stopping)
    {
        Dictionary<string, long> kinds = [];
        Dictionary<string, long> namespaces = [];
        await foreach (EtcdEntry entry in ReadAllAsync(client, stopping))
        {
            StoreKey key = StoreKey.Parse(entry.KeyText());
            (string kind, string? space) = (key.Kind ?? "other keys", key.Namespace);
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
                EtcdRange values = new(page[0].Key)
                {
                    End = from,
                    Serializable = true,
                    Limit = ValuesPerPage,
                    PageBytes = MemoryBudget.OfProcess.PageBytes,
                };
                await foreach (EtcdEntry entry in ReadPagesAsync(client, values, stopping))
                {
                    yield return entry;
                }
            }
        }
        while (names.More);
    }

    private static async IAsyncEnumerable<EtcdEntry> ReadPagesAsync(
        EtcdClient client, EtcdRange range, [EnumeratorCancellation] CancellationToken stopping)
    {
        while (true)
        {
            EtcdRangeResult page = await client.RangeAsync(range, stopping);
            foreach (EtcdEntry entry in page.Entries)
            {
                yield return entry;
            }

            if (!page.More)
            {
                yield break;
            }

            range = range with { Key = (byte[])[.. page.Entries[^1].Key.Span, 0] };
        }
    }

    private static string Largest(Dictionary<string, long> bytes) =>
        string.Join(", ", bytes.OrderByDescending(static b => b.Value).Take(Named)
            .Select(static b => $"{b.Key} {b.Value / 1048576.0:0.0} MiB"));
}
