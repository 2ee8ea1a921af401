using System.Globalization;
using Grpc.Core;
using Kapell.Etcd.Protocol;
using Xunit;

namespace Kapell.Conformance.Etcd;

/// <summary>One Kapell and one etcd store, started on first use and shared by all tests; each test uses its own key prefix.</summary>
public sealed class StorePair : IDisposable
{
    private readonly Dictionary<StoreKind, StoreClient> _clients = [];
    private ProxyProcess? _proxy;
    private int _prefixes;

    public static TheoryData<StoreKind> Both => [StoreKind.Kapell, StoreKind.Upstream];

    /// <summary>Kapell, etcd, and Kapell behind its proxy; for tests of calls that the proxy forwards.</summary>
    public static TheoryData<StoreKind> All => [StoreKind.Kapell, StoreKind.Upstream, StoreKind.Proxied];

    internal async Task<StoreClient> ClientAsync(StoreKind kind)
    {
        // Tests run serially, so no lock is needed.
        if (!_clients.TryGetValue(kind, out StoreClient? client))
        {
            CancellationToken cancellation = TestContext.Current.CancellationToken;
            StoreProcess store = await StoreProcess.StartAsync(kind == StoreKind.Proxied ? StoreKind.Kapell : kind, cancellation);
            _proxy = kind == StoreKind.Proxied ? await ProxyProcess.StartAsync(store.Url, cancellation) : _proxy;
            client = new StoreClient(store, kind == StoreKind.Proxied ? _proxy!.Url : store.Url);
            _clients[kind] = client;
        }

        await RevokeLeasesAsync(client, TestContext.Current.CancellationToken);
        client.Prefix = string.Create(CultureInfo.InvariantCulture, $"t{++_prefixes}/");
        return client;
    }

    public void Dispose()
    {
        _proxy?.Dispose();
        foreach (StoreClient client in _clients.Values)
        {
            client.Dispose();
        }
    }

    /// <summary>Revokes the leases of earlier tests, whose expiry would advance the revision and the Raft index in a later test.</summary>
    private static async Task RevokeLeasesAsync(StoreClient client, CancellationToken cancellation)
    {
        LeaseLeasesResponse left = await client.Leases.LeaseLeasesAsync(new LeaseLeasesRequest(), cancellationToken: cancellation);
        foreach (long id in left.Leases.Select(static l => l.ID))
        {
            try
            {
                await client.Leases.LeaseRevokeAsync(new LeaseRevokeRequest { ID = id }, cancellationToken: cancellation);
            }
            catch (RpcException e) when (e.StatusCode == StatusCode.NotFound)
            {
                // The lease has expired since it was listed.
            }
        }
    }
}
