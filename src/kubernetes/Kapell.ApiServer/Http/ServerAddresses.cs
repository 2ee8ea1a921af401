using System.Text;
using System.Text.Json.Nodes;
using Kapell.Etcd.Client;
using Kapell.Machinery;

namespace Kapell.ApiServer.Http;

/// <summary>
/// Tracks the cluster's live API servers: each keeps an etcd key with its address, attached to a lease. Upstream's servers use the same
/// keys, so both kinds can serve one cluster.
/// </summary>
/// <remarks>Kubernetes: pkg/controlplane/reconcilers</remarks>
internal sealed class ServerAddresses(IEtcdClient etcd, string prefix, string own)
{
    private const long LifeSeconds = 15;
    private static readonly EtcdCompare[] Always = [];
    private readonly string _folder = $"{prefix}/masterleases/";
    private long _lease;

    /// <summary>Renews this server's lease, and writes its key only if the key is missing.</summary>
    /// <returns>The addresses of all live API servers, including this one.</returns>
    public async Task<IReadOnlyList<string>> RenewAsync(CancellationToken cancellation)
    {
        bool lives = await KeepAliveAsync(cancellation);
        if (lives && await ListAsync(cancellation) is { } all && all.Contains(own))
        {
            return all;
        }

        _lease = lives ? _lease : await etcd.LeaseGrantAsync(LifeSeconds, cancellation);
        JsonObject note = new()
        {
            ["kind"] = "Endpoints", ["apiVersion"] = "v1", ["metadata"] = new JsonObject(),
            ["subsets"] = new JsonArray(new JsonObject { ["addresses"] = new JsonArray(new JsonObject { ["ip"] = own }) }),
        };
        await etcd.TxnAsync(new EtcdTxn(Always, [new EtcdPut(Bytes(_folder + own), JsonBytes.Of(note), _lease)], []), cancellation);
        return await ListAsync(cancellation);
    }

    /// <summary>Deletes this server's key at shutdown.</summary>
    /// <returns>The addresses of the remaining API servers.</returns>
    public async Task<IReadOnlyList<string>> LeaveAsync(CancellationToken cancellation)
    {
        await etcd.TxnAsync(new EtcdTxn(Always, [new EtcdDelete(Bytes(_folder + own))], []), cancellation);
        return await ListAsync(cancellation);
    }

    private async Task<bool> KeepAliveAsync(CancellationToken cancellation)
    {
        try
        {
            return _lease != 0 && await etcd.LeaseKeepAliveAsync(_lease, cancellation) > 0;
        }
        catch (EtcdException e) when (e.Kind == EtcdErrorKind.LeaseNotFound)
        {
            return false; // the lease expired while this server was paused, or etcd was restored
        }
    }

    private async Task<IReadOnlyList<string>> ListAsync(CancellationToken cancellation)
    {
        EtcdRangeResult all = await etcd.RangeAsync(EtcdRange.Prefix(Bytes(_folder)) with { KeysOnly = true }, cancellation);
        return [.. all.Entries.Select(e => Encoding.UTF8.GetString(e.Key.Span)[_folder.Length..])];
    }

    private static ReadOnlyMemory<byte> Bytes(string text) => Encoding.UTF8.GetBytes(text);
}
