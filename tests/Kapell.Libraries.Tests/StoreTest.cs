using Kapell.Etcd.Client;
using Kapell.Testing;
using Xunit;

namespace Kapell.Libraries.Tests;

/// <summary>Gives each test a store of its own, and a token that ends a test that hangs.</summary>
public abstract class StoreTest : IAsyncLifetime
{
    /// <summary>A time to live that no busy machine lets run out.</summary>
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

    protected async Task UntilAsync(Func<Task<bool>> holds)
    {
        while (!await holds())
        {
            await Task.Delay(10, Late);
        }
    }

    protected Task UntilAsync(Func<bool> holds) => UntilAsync(() => Task.FromResult(holds()));

    protected Task UntilKeysAsync(string prefix, int count) =>
        UntilAsync(async () => (await Etcd.GetPrefixAsync(prefix, Late)).Count == count);

    protected EtcdClient Connect(string settings = "", TimeProvider? time = null) =>
        new(EtcdClientOptions.Parse($"{Store.ConnectionString};{settings}"), time ?? TimeProvider.System);
}
