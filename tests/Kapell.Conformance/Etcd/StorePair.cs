using System.Globalization;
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
}
