using System.Net;
using System.Net.Sockets;
using Kapell.Client;
using Kapell.Component;
using Kapell.Hosting.Decisions;
using Kapell.Transport.Traffic;
using Microsoft.Extensions.Logging;

namespace Kapell.Hosting;

/// <summary>One process of hosting: always a router, and the manager while it is the leader.</summary>
internal sealed class HostingService(KubeClient client, HostingSettings settings, TimeProvider time, ILoggerFactory logs)
{
    private static readonly TimeSpan ResolveEvery = TimeSpan.FromMinutes(1), ResolveMax = TimeSpan.FromSeconds(5);
    private readonly ClusterCache _cache = new(client, settings, time, logs);
    private readonly ILogger _log = logs.CreateLogger("Kapell.Hosting");

    /// <summary>Waits for the leadership, and runs the manager until that is lost.</summary>
    public delegate Task Campaign(Func<CancellationToken, Task> manage, CancellationToken stopping);

    /// <summary>The process that carries the connections; null for this one.</summary>
    public ITrafficProcess? Router { get; init; }

    /// <param name="listen">Opens the router's port. It is called once the Clusters are known, so an open port means readiness.</param>
    public Task RunAsync(Func<Socket> listen, Campaign campaign, CancellationToken stopping) =>
        ComponentCommand.RunPartsAsync(stopping, _cache.Informers.RunAsync, running => ServeAsync(listen, campaign, running));

    private async Task ServeAsync(Func<Socket> listen, Campaign campaign, CancellationToken stopping)
    {
        await _cache.Informers.WaitForSyncAsync(stopping);
        await ResolveAsync(stopping);
        TenantClient tenants = new(time);
        RouteFinder routes = new(client, _cache, tenants, time, _log) { HasRouterProcess = Router is not null };

        async Task ManageAsync(CancellationToken leading)
        {
            using HostingManager manager = new(client, _cache, tenants, time, _log);
            routes.HasManager = true;
            await manager.RunAsync(leading);
        }

        async Task CampaignAsync(CancellationToken running)
        {
            while (!running.IsCancellationRequested)
            {
                await campaign(ManageAsync, running);
                routes.HasManager = false;
            }
        }

        await ComponentCommand.RunPartsAsync(stopping, routes.RunAsync, running => RouteAsync(listen, running), FollowEndpointAsync,
            CampaignAsync);
    }

    private async Task RouteAsync(Func<Socket> listen, CancellationToken stopping)
    {
        if (Router is not null)
        {
            await new RouterLink(_cache, Router, time, _log).RunAsync(stopping);
            return;
        }

        using Socket listener = listen();
        IPAddress address = ((IPEndPoint)listener.LocalEndPoint!).Address;
        ClusterRouter router = new(_cache, TrafficBudget.Of(GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / 2), time);
        AllottedPorts ports = new(_cache, router, port => ClusterRouter.Listen(address, port), time);
        await ComponentCommand.RunPartsAsync(stopping, running => router.RunAsync(listener, null, running), ports.RunAsync);
    }

    private async Task FollowEndpointAsync(CancellationToken stopping)
    {
        while (true)
        {
            await time.DelayAsync(ResolveEvery, stopping);
            await ResolveAsync(stopping);
        }
    }

    private async Task ResolveAsync(CancellationToken stopping)
    {
        string host = new Uri(settings.Endpoint).IdnHost;
        try
        {
            _cache.SetAddresses(await Dns.GetHostAddressesAsync(host, stopping).WaitAsync(ResolveMax, time, stopping));
        }
        catch (Exception e) when (e is SocketException or TimeoutException or ArgumentException)
        {
            Log.Retrying(_log, $"looking up the router's address {host}", e.Message);
        }
    }
}
