using System.Net;
using Kapell.Base;
using Kapell.Network.ApiServers;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Network;

public sealed class ApiServerSelectorTests : IServerProbe
{
    private static readonly IPEndPoint One = IPEndPoint.Parse("192.0.2.1:6443"), Two = IPEndPoint.Parse("192.0.2.2:6443"),
        Three = IPEndPoint.Parse("192.0.2.3:6443");
    private static readonly CancellationToken None = TestContext.Current.CancellationToken;
    private readonly HashSet<IPEndPoint> _ready = [One, Two, Three];

    public Task<bool> IsReadyAsync(IPEndPoint server, CancellationToken cancellation) => Task.FromResult(_ready.Contains(server));

    [Fact]
    public async Task A_server_stays_in_use_until_it_is_not_ready()
    {
        ApiServerSelector choice = Choose(null);
        await choice.LookAsync(None);
        IPEndPoint first = choice.Current!;
        await choice.LookAsync(None);
        Assert.Equal(first, choice.Current);
        IPEndPoint? left = null;
        choice.Left += (former, _) => left = former;
        _ready.Remove(first);
        await choice.LookAsync(None);
        Assert.Equal(first, left);
        Assert.Contains(choice.Current!, _ready);
        IPEndPoint second = choice.Current!;
        _ready.Add(first);
        await choice.LookAsync(None);
        Assert.Equal(second, choice.Current); // no failback without need: it would break connections
    }

    [Fact]
    public async Task Without_any_ready_server_nothing_changes()
    {
        ApiServerSelector choice = Choose(null);
        await choice.LookAsync(None);
        IPEndPoint first = choice.Current!;
        _ready.Clear();
        await choice.LookAsync(None);
        Assert.Equal(first, choice.Current);
        Assert.Equal(3, choice.InOrder().Count);
    }

    [Fact]
    public async Task The_machines_own_server_is_used_whenever_it_is_ready()
    {
        IPEndPoint own = IPEndPoint.Parse("127.0.0.1:6443");
        ApiServerSelector choice = Choose(own);
        await choice.LookAsync(None);
        Assert.Contains(choice.Current!, _ready);
        _ready.Add(own);
        await choice.LookAsync(None);
        Assert.Equal(own, choice.Current);
    }

    private ApiServerSelector Choose(IPEndPoint? preferred) =>
        new(static () => [One, Two, Three], this, preferred, new FakeTimeProvider(), new Prng(1));
}
