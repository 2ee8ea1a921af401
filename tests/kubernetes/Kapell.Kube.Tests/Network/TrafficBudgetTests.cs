using System.Net;
using Kapell.Transport.Traffic;
using Xunit;

namespace Kapell.Kube.Tests.Network;

public sealed class TrafficBudgetTests
{
    private const int Request = 32 << 10;
    private readonly TrafficBudget _budget = new(64 << 20, 10_000);

    [Fact]
    public void A_flood_leaves_room_for_another_client_another_site_and_another_tenant()
    {
        Assert.Equal(1024, Flood(_ => _budget.TryBegin(Client(1), "a", "shop", Request)));
        Assert.NotNull(_budget.TryBegin(Client(1), "a", "blog", Request));
        Assert.InRange(Flood(i => _budget.TryBegin(Client(i + 2), "a", "shop", Request)), 300, 400);
        Assert.InRange(Flood(i => _budget.TryBegin(Client(i + 2), "a", $"site{i}", Request)), 200, 300);
        Assert.NotNull(_budget.TryBegin(Client(2), "b", "other", Request));
    }

    [Fact]
    public void A_client_loses_its_own_oldest_idle_connections_and_no_busy_one()
    {
        List<string> evicted = [];
        _budget.TryConnect(Client(2), Request, () => evicted.Add("neighbour"));
        _budget.TryConnect(Client(1), Request, () => evicted.Add("busy"))!.Enter();
        Assert.Equal(5000, Flood(i => _budget.TryConnect(Client(1), Request, () => evicted.Add($"{i}"))));
        Assert.Equal(Enumerable.Range(0, 5000 - 1022).Select(static i => $"{i}"), evicted);
    }

    [Fact]
    public void A_flood_of_idle_connections_that_came_first_gives_way_to_a_busy_client()
    {
        List<int> evicted = [];
        _budget.TryConnect(Client(3), Request, () => evicted.Add(3));
        Flood(_ => _budget.TryConnect(Client(1), Request, () => evicted.Add(1)));

        for (int i = 0; i < 1000; i++)
        {
            TrafficBudget.Lease? busy = _budget.TryConnect(Client(2), Request, () => evicted.Add(2));
            Assert.NotNull(busy);
            busy.Enter();
        }

        Assert.Equal([1], evicted.Distinct());
    }

    [Fact]
    public void Idle_connections_of_many_clients_leave_a_quarter()
    {
        Assert.Equal(5000, Flood(i => _budget.TryConnect(Client(i), Request, static () => { })));
        Assert.InRange(_budget.UsedBytes, 47 << 20, (48 << 20) + Request);
    }

    [Fact]
    public void Each_lease_counts_as_a_descriptor()
    {
        TrafficBudget few = new(1L << 40, socketsMax: 128);
        Assert.Equal(64, Flood(_ => few.TryBegin(Client(1), "a", "shop", 1)));
    }

    [Theory]
    [InlineData("2001:db8::1", "2001:db8::ffff:2", true)]
    [InlineData("2001:db8::1", "2001:db8:0:1::1", false)]
    [InlineData("::ffff:192.0.2.1", "192.0.2.1", true)]
    [InlineData("::ffff:192.0.2.1", "::ffff:192.0.2.2", false)]
    public void A_client_is_an_IPv4_address_or_an_IPv6_network(string one, string other, bool isSame) =>
        Assert.Equal(isSame, TrafficBudget.ClientOf(IPAddress.Parse(one)) == TrafficBudget.ClientOf(IPAddress.Parse(other)));

    [Fact]
    public void Nothing_is_left_after_any_order_of_calls()
    {
        Random random = new(1);
        List<TrafficBudget.Lease> leases = [];
        for (int i = 0; i < 20_000; i++)
        {
            IPAddress client = Client(random.Next(5));
            TrafficBudget.Lease? lease = random.Next(2) == 0 ? _budget.TryConnect(client, Request, static () => { })
                : _budget.TryBegin(client, $"{random.Next(3)}", $"{random.Next(9)}", Request);
            leases.AddRange(lease is null ? [] : [lease]);
            leases[random.Next(leases.Count)].TryGrow(random.Next(1 << 20));
            leases[random.Next(leases.Count)].Dispose();
            Assert.InRange(_budget.UsedBytes, 0, _budget.BytesMax);
        }

        leases.ForEach(static lease => lease.Dispose());
        Assert.Equal((0, true), (_budget.UsedBytes, _budget.Refusals > 0));
    }

    private static IPAddress Client(int number) => new(number + 1L);

    private static int Flood(Func<int, TrafficBudget.Lease?> take) => Enumerable.Range(0, 5000).Count(i => take(i) is not null);
}
