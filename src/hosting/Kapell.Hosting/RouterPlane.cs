using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Threading.Channels;
using Kapell.Base;
using Kapell.Client;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using Kapell.Transport.Traffic;

namespace Kapell.Hosting;

/// <summary>
/// A router without an API client. It has a copy of each cluster's <see cref="Door"/>, which <see cref="RouterLink"/> keeps current, and
/// reports their use as its news. While the link is down, it relays to the pods that it knows.
/// </summary>
/// <param name="fail">Gets the error of a loop that has died.</param>
internal sealed class RouterPlane(IPEndPoint address, Func<IPEndPoint, Socket> listen, TrafficBudget budget, Action<Exception> fail,
    TimeProvider time) : IDataPlane, IRouterDirectory
{
    private static readonly TimeSpan NewsPause = TimeSpan.FromMilliseconds(10), DrainLookEvery = TimeSpan.FromMilliseconds(250);
    private readonly Channel<bool> _news = Channel.CreateBounded<bool>(1);
    private readonly ConcurrentDictionary<int, string> _portFaults = new();
    private readonly ConcurrentDictionary<string, bool> _entered = new(), _refused = new(); // by UID, since the last news
    private readonly CancellationTokenSource _closing = new(), _stopping = new();
    private volatile Dictionary<ObjectKey, (RoutedCluster Cluster, long Cut)> _clusters = [];
    private Task? _running;

    public Allotments Allotments { get; private set; } = new([], "");

    /// <inheritdoc cref="HostingSettings.Reach"/>
    public Func<IPAddress, int, IPEndPoint> PodPort { get; init; } = static (pod, port) => new IPEndPoint(pod, port);

    public RoutedCluster? Route(ObjectKey cluster) => _clusters.GetValueOrDefault(cluster).Cluster;

    public IPEndPoint Reach(IPAddress pod, int port) => PodPort(pod, port);

    // The door keeps its address: without the link, nothing would give it one again.
    public void NoteRefusal(Tenant tenant) => Note(_refused, tenant.Uid);

    public void NotePort(int port, string? fault)
    {
        _portFaults[port] = fault ?? "";
        Announce();
    }

    public Task<byte[]> ApplyAsync(byte[] table, CancellationToken cancellation)
    {
        JsonElement json = JsonElement.Parse(table);
        Dictionary<ObjectKey, (RoutedCluster Cluster, long Cut)> before = _clusters;
        Allotments = new Allotments(json.Items("namespaces").Select(KubeObject.From), json.Text("domain"));
        _clusters = json.Items("clusters").ToDictionary(RouterLink.KeyOf, Read);
        foreach ((ObjectKey key, (RoutedCluster old, _)) in before)
        {
            if (Route(key)?.Tenant != old.Tenant)
            {
                old.Tenant.Door.SleepIfIdle(TimeSpan.Zero);
            }
        }

        _running ??= RunAsync(ClusterRouter.Listen(address, listen));
        Announce(); // The table may come from a new server, which knows of no connection.
        return Task.FromResult<byte[]>([]);
    }

    public async Task<byte[]> NextNewsAsync(CancellationToken cancellation)
    {
        await time.DelayAsync(NewsPause, cancellation);
        await _news.Reader.ReadAsync(cancellation);
        JsonArray used = [];
        foreach ((ObjectKey key, (RoutedCluster cluster, long cut)) in _clusters)
        {
            Tenant tenant = cluster.Tenant;
            if (_entered.TryRemove(tenant.Uid, out _) || tenant.Door.IsInUse)
            {
                JsonObject use = RouterLink.Identify(key, tenant.Uid, cut);
                use["isInUse"] = tenant.Door.IsInUse;
                use["hasWaiters"] = tenant.Door.HasWaiters;
                use["wasRefused"] = _refused.TryRemove(tenant.Uid, out _);
                used.Add((JsonNode)use);
            }
        }

        JsonArray ports = new([.. _portFaults.Select(static p => new JsonObject { ["port"] = p.Key, ["fault"] = p.Value })]);
        return JsonBytes.Of(new JsonObject { ["clusters"] = used, ["ports"] = ports });
    }

    public async Task DrainAsync(CancellationToken cut)
    {
        await _closing.CancelAsync();
        do
        {
            await time.DelayAsync(DrainLookEvery, cut).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
        while (budget.UsedBytes > 0 && !cut.IsCancellationRequested);

        await _stopping.CancelAsync();
        await (_running ?? Task.CompletedTask);
    }

    private async Task RunAsync(Socket listener)
    {
        ClusterRouter router = new(this, budget, time) { Closing = _closing.Token };
        AllottedPorts ports = new(this, router, port => ClusterRouter.Listen(new IPEndPoint(address.Address, port), listen), time);
        try
        {
            await Supervisor.RunAsync([running => router.RunAsync(listener, null, running), ports.RunAsync], _stopping.Token);
        }
        catch (Exception e)
        {
            fail(e);
        }
    }

    private (RoutedCluster, long) Read(JsonElement json)
    {
        (string uid, long cut) = (json.Text("uid"), json.Long("cut"));
        (RoutedCluster? known, long knownCut) = _clusters.GetValueOrDefault(RouterLink.KeyOf(json));
        Tenant? tenant = known?.Tenant;

        // A server that has just started says 0, which cuts nothing.
        if (tenant is null || tenant.Uid != uid || (cut != 0 && cut != knownCut))
        {
            tenant = new Tenant(uid, new Door(isAwake: true, Announce, time) { Entered = () => Note(_entered, uid), Left = Announce });
        }

        if (IPAddress.TryParse(json.Text("pod"), out IPAddress? pod))
        {
            tenant.Pass = new RouterPass(json.Text("token"), json.Bool("namesVisitor"));
        }

        tenant.Door.Serve(pod);
        string[] names = [.. json.Items("dnsNames").Select(static name => name.ToString())];
        return (new RoutedCluster(tenant, names, json.Bool("isExposed"), json.Bool("hasEnded")), cut);
    }

    private void Note(ConcurrentDictionary<string, bool> among, string uid)
    {
        among[uid] = true;
        Announce();
    }

    private void Announce() => _news.Writer.TryWrite(true);
}
