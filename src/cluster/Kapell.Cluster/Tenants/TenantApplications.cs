using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Cluster.DataFolder;
using Kapell.Component;
using Kapell.Hosting;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using Kapell.Network.Ingress;
using Kapell.Traffic.Ingress;
using Kapell.Transport.Traffic;
using Microsoft.Extensions.Logging;

namespace Kapell.Cluster.Tenants;

/// <summary>
/// Serves a hosted cluster's Ingresses and LoadBalancer Services. Connections come from a router, and go on through the nodes' tunnels, so
/// they reach nothing but this cluster's pods.
/// </summary>
internal sealed class TenantApplications(TenantSettings settings, ServerRole role, EmbeddingHooks apiServer, TimeProvider time)
{
    public const string Part = "applications";
    private const string Condition = "kapell.io/Exposed";
    private const int RelayBytes = 8 << 10;
    private static readonly TimeSpan LookEvery = TimeSpan.FromSeconds(2), ConnectMax = TimeSpan.FromSeconds(10);
    private readonly TrafficBudget _relays = TrafficBudget.Of(GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / 8);
    private readonly TaskCompletionSource _started = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile TenantOrder? _order;
    private volatile Dictionary<int, IPAddress> _services = [];

    /// <summary>The last refusal of a Service's status; null after a success.</summary>
    public string? Fault { get; private set; }

    public void Hear(TenantOrder order) => _order = order;

    /// <summary>Runs as a component, which ends and is started again when the router's address changes.</summary>
    public async Task<int> RunAsync(IReadOnlyList<string> args, ulong seed, ILoggerFactory logs, TextWriter output,
        CancellationToken stopping)
    {
        using KubeClient client = role.Connect();
        InformerFactory informers = new(client, time, logs);
        Informer services = informers.For(Resources.Services);
        await ComponentCommand.RunPartsAsync(stopping, informers.RunAsync, async running =>
        {
            await services.WaitForSyncAsync(running);
            IPEndPoint? router;
            while ((router = _order?.Router) is null)
            {
                await time.DelayAsync(LookEvery / 8, running);
            }

            string[] flags = [.. args, "--bind-address=127.0.0.1", $"--node-ip={router.Address}", "--beside-load-balancer=false",
                $"--http-port={settings.IngressPorts.Http}", $"--https-port={settings.IngressPorts.Https}"];
            IngressTunnel tunnel = new(DialAsync, router.Port, WhyNotRouted);
            await ComponentCommand.RunPartsAsync(running, ending => FollowServicesAsync(client, services, router, ending),
                ending => IngressCommand.RunAsync(tunnel, null, flags, time, seed, logs, output, ending));
        });
        return 0;
    }

    /// <param name="target">See <see cref="Destination.Application"/>.</param>
    /// <param name="visitor">Null if the router does not say.</param>
    public async Task RelayAsync(string target, IPEndPoint? visitor, Stream client)
    {
        using TrafficBudget.Lease? buffers = _relays.TryBegin(visitor?.Address, Part, target, RelayBytes);
        if (buffers is null)
        {
            return;
        }

        using CancellationTokenSource late = new(ConnectMax, time);
        try
        {
            await _started.Task.WaitAsync(late.Token);
            await using Stream server = await ConnectAsync(target, late.Token);
            if (target is Destination.Http or Destination.Https)
            {
                await server.WriteAsync(ProxyProtocol.HeaderFor(visitor), late.Token);
            }

            await MeteredRelay.RunAsync(client, server, buffers, TimeSpan.Zero, time, CancellationToken.None);
        }
        catch (Exception e) when (e is SocketException or IOException or OperationCanceledException)
        {
            // TCP has no way to report this but the end of the connection.
        }
    }

    private async Task<Stream> ConnectAsync(string target, CancellationToken cancellation)
    {
        if (int.TryParse(target, CultureInfo.InvariantCulture, out int port))
        {
            IPAddress service = _services.GetValueOrDefault(port) ?? throw new IOException($"no Service has the port {port}");
            return await DialAsync(new IPEndPoint(service, port), cancellation);
        }

        Socket socket = new(SocketType.Stream, ProtocolType.Tcp);
        try
        {
            (int http, int https) = settings.IngressPorts;
            await socket.ConnectAsync(IPAddress.Loopback, target == Destination.Http ? http : https, cancellation);
            return ClusterRouter.Open(socket);
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }

    private string? WhyNotRouted(string host)
    {
        bool IsBelow(string field) => settings.Spec.Has(field) && host.EndsWith("." + settings.Spec.Text(field), StringComparison.Ordinal);
        bool Overlaps(string allotted) =>
            allotted == host || allotted == Allotments.WildcardOf(host) || Allotments.WildcardOf(allotted) == host;
        if (host.Length == 0 || IsBelow("serverName") || IsBelow("dnsName") || _order?.Hosts.Any(Overlaps) == true)
        {
            return null;
        }

        return $"the routers do not send {host} to this cluster; ask the managing cluster's administrator for {Allotments.Annotation}";
    }

    private Task<Stream> DialAsync(IPEndPoint target, CancellationToken cancellation) =>
        (apiServer.Network ?? throw new IOException("the API server starts")).ConnectAsync(target.Address, target.Port, cancellation);

    private async Task FollowServicesAsync(KubeClient client, Informer services, IPEndPoint router, CancellationToken stopping)
    {
        while (_order is { } order && router.Equals(order.Router))
        {
            Dictionary<int, IPAddress> routes = [];
            List<(KubeObject Service, string? Refusal)> verdicts = [];
            foreach (KubeObject service in services.List()
                .Where(static s => s.Spec.Text("type") == "LoadBalancer" && !s.Spec.Has("loadBalancerClass"))
                .OrderBy(static s => $"{s.Metadata.Text("creationTimestamp")} {s.Key}", StringComparer.Ordinal))
            {
                verdicts.Add((service, TakePorts(service, order.Ports, routes)));
            }

            _services = routes;
            _started.TrySetResult();
            string? fault = null;
            foreach ((KubeObject service, string? refusal) in verdicts)
            {
                fault = await PublishAsync(client, service, router.Address, refusal, stopping) ?? fault;
            }

            Fault = fault;
            await time.DelayAsync(LookEvery, stopping);
        }
    }

    /// <returns>The reason why the Service gets none of its ports; null if it gets all.</returns>
    private static string? TakePorts(KubeObject service, IReadOnlyList<int> allotted, Dictionary<int, IPAddress> routes)
    {
        int[] ports = [.. service.Spec.Items("ports").Select(static p => (int)p.Long("port"))];
        if (service.Spec.Items("ports").Any(static p => p.Text("protocol") != "TCP")
            || !IPAddress.TryParse(service.Spec.Text("clusterIP"), out IPAddress? address))
        {
            return "the routers relay only TCP, to a Service with a cluster IP";
        }

        if (service.Spec.Items("loadBalancerSourceRanges").Any()
            || service.Annotations.ContainsKey("service.beta.kubernetes.io/load-balancer-source-ranges"))
        {
            return "the routers cannot enforce source ranges";
        }

        int[] free = [.. allotted.Except(routes.Keys)];
        if (ports.Except(free).Any())
        {
            return $"each port must be allotted to this cluster, and unused. Free: {(free.Length > 0 ? string.Join(' ', free) : "none")}";
        }

        Array.ForEach(ports, port => routes[port] = address);
        return null;
    }

    /// <returns>The reason why the status could not be written; null if it is current.</returns>
    private async Task<string?> PublishAsync(KubeClient client, KubeObject service, IPAddress router, string? refusal,
        CancellationToken stop)
    {
        string message = refusal ?? $"the routers serve it at {router}";
        bool hasAddress = service.Status.Get("loadBalancer").Items("ingress").Any();
        if (hasAddress == (refusal is null) && service.Status.Items("conditions").Any(c => c.Text("message") == message))
        {
            return null;
        }

        JsonObject address = new() { ["ip"] = $"{router}", ["ipMode"] = "Proxy" };
        JsonObject status = new()
        {
            ["loadBalancer"] = new JsonObject { ["ingress"] = refusal is null ? new JsonArray(address) : null },
            ["conditions"] = new JsonArray(new JsonObject
            {
                ["type"] = Condition,
                ["status"] = refusal is null ? "True" : "False",
                ["reason"] = refusal is null ? "Allotted" : "Refused",
                ["message"] = message,
                ["lastTransitionTime"] = KubeTime.Format(time.GetUtcNow()),
            }),
        };
        try
        {
            JsonObject patch = new() { ["status"] = status };
            await client.PatchAsync(Resources.Services, service.Key, PatchKind.Strategic, patch, RequestOptions.For("status"), stop);
            return null;
        }
        catch (Exception e) when (Polling.IsTransient(e, stop))
        {
            return $"the status of the Service {service.Key}: {Polling.Reason(e)}";
        }
    }
}
