using System.Diagnostics;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests.Drills;

/// <summary>Three servers and two nodes. Throughout, one client writes through the API, and another orders from the shop.</summary>
internal sealed class DrillCluster(Pace pace) : SharedLab.ICluster
{
    private static readonly TimeSpan ReadMax = TimeSpan.FromSeconds(20);

    private readonly HashSet<string> _givenUp = []; // the writes that earlier drills were allowed to lose
    private volatile RestConfig? _credentials;
    private Clients? _clients;
    private long _drillBegan;

    public static string[] Servers { get; } = ["server1", "server2", "server3"];

    public MachineLab Lab { get; } = new();

    public async Task StartAsync()
    {
        string images = await ShopImages.FolderAsync();
        await Lab.WithWeightAsync(processes: 5, Lab.LabAsync("up", "--servers=3", "--nodes=2", "--images", images));
        await ServersAreHealthyAsync();
        await RenewCredentialsAsync();
        Shop shop = await Shop.StartAsync(Lab, pace);
        _clients = new Clients(shop, new("write", pace.Pause, WriteAsync), new("order", pace.Pause, shop.OrderAsync));
        await ClientsGoOnAsync();
        _drillBegan = Stopwatch.GetTimestamp();
    }

    public Shell On(string machine) => Lab.On(machine);

    /// <summary>Runs a command of <c>kapell lab</c> for several machines at once.</summary>
    public Task LabAsync(string verb, params string[] machines) => Task.WhenAll(machines.Select(machine => Lab.LabAsync(verb, machine)));

    public async Task RenewCredentialsAsync() => _credentials = await Lab.CredentialsAsync();

    public Task ClientsGoOnAsync() => Task.WhenAll(_clients!.Writes.GoesOnAsync(), _clients.Orders.GoesOnAsync());

    public Task<IReadOnlyList<KubeObject>> ListAsync(GroupVersionResource resource, string space = "default") =>
        ReadAsync(async cancellation =>
        {
            using KubeClient api = Connect();
            return (await api.ListAsync(resource, space, cancellation)).Items;
        });

    /// <summary>Ends a drill: the cluster becomes healthy, and since the last drill clients have noticed no more than they may.</summary>
    public async Task AssertRecoveredAsync(Quorum quorum)
    {
        await ServersAreHealthyAsync();
        await ClientsGoOnAsync();

        (Shop shop, SteadyWriter writes, SteadyWriter orders) = _clients!;
        (string[] written, string[] ordered) = (writes.Acknowledged, orders.Acknowledged);
        IEnumerable<string> stored = (await ListAsync(Resources.ConfigMaps)).Select(static map => map.Name);
        string[] lostWrites = [.. written.Except(stored).Except(_givenUp)];
        string[] storedOrders = await ReadAsync(shop.OrdersAsync);
        await NoPodIsDuplicatedAsync();

        (TimeSpan apiGap, TimeSpan shopGap) = (writes.LongestGap(_drillBegan), orders.LongestGap(_drillBegan));
        _drillBegan = Stopwatch.GetTimestamp();
        string gaps = $"longest gaps: API {apiGap.TotalSeconds:0.0} s, shop {shopGap.TotalSeconds:0.0} s";
        TestContext.Current.TestOutputHelper?.WriteLine($"{gaps}; lost writes: {lostWrites.Length}");

        Assert.Empty(ordered.Except(storedOrders));
        Assert.Distinct(storedOrders);
        if (quorum == Quorum.Lost)
        {
            _givenUp.UnionWith(lostWrites);
            return;
        }

        Assert.Empty(lostWrites);
        if (quorum == Quorum.Kept)
        {
            Assert.True(apiGap <= pace.GapMax && shopGap <= pace.GapMax, $"{gaps}; the limit is {pace.GapMax.TotalSeconds} s");
        }
    }

    public async Task<string> DescribeAsync()
    {
        const string Report = """
            k='kubectl --request-timeout=10s'
            $k get pods -owide --no-headers || exit
            $k get events --no-headers --sort-by=.lastTimestamp | tail -n 6
            $k logs -l app --prefix --tail=4 --ignore-errors
            """;
        const string Known = "cd /var/lib/kapell/conf && grep . store-members*";
        string[] states = await Task.WhenAll(Servers.Select(async server =>
            $"{server}: {await ServerStatus.ReadAsync(On(server))}\n{(await On(server).TryAsync(Known)).Output.Replace('\n', ' ')}"));
        TestProcess.Outcome[] reports = await Task.WhenAll(Servers.Select(server => On(server).TryAsync(Report)));
        return string.Join('\n', [.. states, reports.MaxBy(static report => report.Output.Length)!.Output]);
    }

    public async ValueTask DisposeAsync()
    {
        if (_clients is not null)
        {
            await _clients.Writes.DisposeAsync();
            await _clients.Orders.DisposeAsync();
            _clients.Shop.Dispose();
        }

        await Lab.DisposeAsync();
    }

    /// <summary>Repeats a read until it succeeds: a balancer or Service may still lead to a machine that was down.</summary>
    private static async Task<T> ReadAsync<T>(Func<CancellationToken, Task<T>> read)
    {
        T result = default!;
        async Task<Exception?> TryAsync()
        {
            using CancellationTokenSource deadline = new(ReadMax);
            return await Record.ExceptionAsync(async () => result = await read(deadline.Token));
        }

        await Wait.ForAsync(TryAsync, static error => error is null, within: 3 * Wait.Deadline, what: "an answer");
        return result;
    }

    private Task ServersAreHealthyAsync() => Task.WhenAll(Servers.Select(async server =>
    {
        ServerStatus healthy = await ServerStatus.UntilAsync(
            On(server), static status => status.IsHealthy && status.Voters.Count() >= 3, $"{server} is healthy, with three voters");
        Assert.Equal(Servers, healthy.Voters);
    }));

    /// <summary>Waits, because a pod's status has its former address until the restarted kubelet reports.</summary>
    private async Task NoPodIsDuplicatedAsync()
    {
        async Task<string[]> AddressesAsync() => [.. (await ListAsync(Resources.Pods))
            .Where(static pod => !pod.IsDeleting && pod.Status.Has("podIP")).Select(static pod => pod.Status.Text("podIP"))];
        await Wait.ForAsync(
            AddressesAsync,
            static addresses => addresses.Length is > 0 and <= Shop.Pods && addresses.Distinct().Count() == addresses.Length,
            static addresses => string.Join(' ', addresses));
    }

    /// <summary>Each request gets a new connection, which tests the balancer and the certificates again.</summary>
    private KubeClient Connect() => new(_credentials!, TimeProvider.System);

    private async Task WriteAsync(string name)
    {
        using CancellationTokenSource deadline = new(pace.WriteMax);
        using KubeClient api = Connect();
        JsonObject map = new() { ["apiVersion"] = "v1", ["kind"] = "ConfigMap", ["metadata"] = new JsonObject { ["name"] = name } };
        await api.CreateAsync(Resources.ConfigMaps, "default", map, deadline.Token);
    }

    private sealed record Clients(Shop Shop, SteadyWriter Writes, SteadyWriter Orders);
}
