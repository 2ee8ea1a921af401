using Kapell.ApiServer.Http;
using Kapell.ApiServer.Storage;
using Kapell.Base;
using Kapell.Etcd.Client;
using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer.Server;

/// <summary>
/// Sets up the etcd clusters of <c>--etcd-servers-overrides</c>. Each has its own revisions, mirror, compactor and leases.
/// </summary>
internal static class OtherStores
{
    /// <param name="open">Creates the storage for the URLs of one store.</param>
    /// <returns>The client of each store; none without the flag.</returns>
    /// <exception cref="FlagException">A resource is unknown, or is given two stores.</exception>
    public static IReadOnlyList<IEtcdClient> Add(
        ServerParts parts, ServerContext context, EtcdStorage storage, StoreMirror mirror, Func<IReadOnlyList<string>, EtcdStorage> open)
    {
        if (context.Options.EtcdOverrides.Count == 0)
        {
            return [];
        }

        ILogger log = context.Logs.CreateLogger("Kapell.ApiServer");
        Dictionary<string, EtcdStorage> storages = new(StringComparer.Ordinal);
        Dictionary<string, StoreMirror> mirrors = new(StringComparer.Ordinal);
        storage.Homes = key => storages.GetValueOrDefault(key, storage);
        mirror.Others = mirrors;
        List<IEtcdClient> clients = [];
        foreach (IGrouping<string, StoreOverride> store in context.Options.EtcdOverrides.GroupBy(static o => string.Join(';', o.Servers)))
        {
            EtcdStorage other = open(store.First().Servers);
            other.Homes = storage.Homes;
            StoreMirror otherMirror = new(other, context.Resources, context.Time, log);
            foreach (string key in store.Select(o => StorageKeyOf(o, context.Resources)).Distinct())
            {
                mirrors[key] = storages.TryAdd(key, other) ? otherMirror
                    : throw new FlagException($"--etcd-servers-overrides gives {key} two different stores; name one");
            }

            parts.Background.Add(($"store-mirror-{store.Key}", otherMirror.RunAsync));
            parts.Background.Add(($"store-repairs-{store.Key}", otherMirror.Repairs.RunAsync));
            if (context.Options.EtcdCompactionInterval is { Ticks: > 0 } interval)
            {
                parts.Background.Add(($"compactor-{store.Key}", new Compactor(other.Etcd, interval, context.Time, log).RunAsync));
            }

            clients.Add(other.Etcd);
        }

        return clients;
    }

    private static string StorageKeyOf(StoreOverride item, ResourceSet resources) =>
        resources.Find(item.Resource.Group, item.Resource.Resource)?.StorageKey
        ?? throw new FlagException($"--etcd-servers-overrides: \"{item.Resource.Group}/{item.Resource.Resource}\" is not a built-in "
            + "resource; write GROUP/PLURAL, such as /events");
}
