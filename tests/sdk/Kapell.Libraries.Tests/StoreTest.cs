using Kapell.Etcd.Client;
using Kapell.Testing;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Libraries.Tests;

/// <summary>Base class that gives each test its own store and a cancellation token that ends a hanging test.</summary>
public abstract class StoreTest : IAsyncLifetime
{
    /// <summary>A lease TTL long enough never to expire on a busy machine.</summary>
    protected static readonly TimeSpan Hour = TimeSpan.FromHours(1);
    private readonly CancellationTokenSource _late = new(TimeSpan.FromMinutes(3));

    protected TestStore Store { get; private set; } = null!;

    protected EtcdClient Etcd => Store.Client;

    protected CancellationToken Late => _late.Token;

    public async ValueTask InitializeAsync() => Store = await TestStore.StartAsync(cancellation: Late);

    public async ValueTask DisposeAsync()
    {
        await Store.DisposeAsync();
        _late.Dispose();
        GC.SuppressFinalize(this);
    }

    protected Task UntilKeysAsync(string prefix, int count) =>
        Wait.UntilAsync(async () => (await Etcd.GetPrefixAsync(prefix, Late)).Count == count);

    protected EtcdClient Connect(string settings = "", TimeProvider? time = null) =>
        new(EtcdClientOptions.Parse($"{Store.ConnectionString};{settings}"), time ?? TimeProvider.System);
}
