using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Machinery;
using Kapell.Network.ApiServers;
using Microsoft.Extensions.Logging;

namespace Kapell.Network.LoadBalancer;

/// <summary>
/// Gives services of type LoadBalancer the node's address, which the service proxy serves. All services are reconciled together, because
/// each port can belong to only one. Services with a <c>loadBalancerClass</c>, or another controller's address, are left alone.
/// </summary>
internal sealed class NodeBalancer : IReconciler<string>
{
    /// <summary>The condition of a Service that has had an address. Its message is the port that has been taken since.</summary>
    public const string AddressLost = "kapell.io/AddressLost";

    private readonly KubeClient _client;
    private readonly TimeProvider _time;
    private readonly EventRecorder _events;
    private readonly SharedAddresses _addresses;
    private readonly Func<IReadOnlySet<(string Protocol, int Port)>> _listening;
    private readonly Informer _services;
    private readonly Informer? _servers;
    private readonly WorkQueue<string> _queue;
    private readonly ILogger _log;
    private readonly OtherBalancers _others;
    private HashSet<string> _yielded = [];

    /// <param name="isShared">True if the cluster's other servers also serve the services.</param>
    /// <param name="listening">Returns the ports on which host processes listen.</param>
    public NodeBalancer(
        KubeClient client, InformerFactory informers, EventRecorder events, string address, bool isShared,
        Func<IReadOnlySet<(string Protocol, int Port)>> listening, TimeProvider time, ILogger log)
    {
        (_client, _events, _listening, _time, _log) = (client, events, listening, time, log);
        _others = new OtherBalancers(time);
        _queue = new WorkQueue<string>(time);
        _services = informers.For(Resources.Services, new InformerOptions { Transform = OtherBalancers.NoteOwner });
        _services.AddHandler(InformerHandler.ForAll(_ => _queue.Add("")));
        _servers = isShared ? informers.For(Resources.EndpointSlices, InformerOptions.Everything with { Namespace = "default" }) : null;
        _servers?.AddHandler(InformerHandler.ForAll(_ => _queue.Add("")));
        _addresses = new SharedAddresses(address, _servers);
    }

    /// <summary>The Service in front of the built-in ingress. The listener on its ports is its own endpoint.</summary>
    public static ObjectKey OfIngress { get; } = new("kube-system", "kapell-ingress");

    public string Name => "loadbalancer";

    public async Task RunAsync(CancellationToken stopping)
    {
        await _services.WaitForSyncAsync(stopping);
        await (_servers?.WaitForSyncAsync(stopping) ?? Task.CompletedTask);
        await new ReconcilerHost<string>(this, _queue, _log).RunAsync(1, stopping);
    }

    public async Task<ReconcileResult> ReconcileAsync(string key, CancellationToken cancellation)
    {
        ReportYielded();
        bool anyWaits = false;
        StatusException? failure = null;
        foreach ((KubeObject service, string taken) in Decide(_services.List(), _listening()))
        {
            string[] shown = SharedAddresses.ShownBy(service);
            IReadOnlyList<string> wanted =
                _addresses.Wanted(taken.Length == 0, shown, service.Spec.Items("ipFamilies").Select(static f => f.ToString()));
            if (shown.Length == 0 && _others.IsClearedOften(service))
            {
                anyWaits = true;
                _events.Warning(service, "OtherLoadBalancer", $"another controller keeps removing the address; {OtherBalancers.Advice}");
            }
            else if (!shown.SequenceEqual(wanted))
            {
                JsonObject json = service.ToNode();
                json["status"] = StatusOf(wanted, taken, _time.GetUtcNow());
                try
                {
                    await _client.UpdateStatusAsync(Resources.Services, service.Key, json, cancellation);
                    if (shown.Length == 0)
                    {
                        _others.CountFill(service);
                    }
                }
                catch (StatusException e)
                {
                    failure ??= e; // A service whose status is refused must not hold up the younger ones.
                }
            }

            if (taken.Length > 0)
            {
                anyWaits = true;
                _events.Warning(service, "SyncLoadBalancerFailed", $"{taken} is taken on this node: free it, or choose another port");
            }
        }

        if (failure is not null)
        {
            throw failure;
        }

        return anyWaits ? ReconcileResult.After(TimeSpan.FromSeconds(30)) : ReconcileResult.Done; // poll: host ports have no watch
    }

    /// <summary>
    /// Assigns ports to services: first to those that have an address, then to the oldest. Returns each service with its conflicting port,
    /// or an empty string. Pure.
    /// </summary>
    internal static List<(KubeObject Service, string Taken)> Decide(IEnumerable<KubeObject> services,
        IReadOnlySet<(string Protocol, int Port)> listening)
    {
        Dictionary<(string, int), string> owners = [];
        List<(KubeObject, string)> decided = [];
        foreach (KubeObject service in services.Where(static s => WantsAddress(s) && OtherBalancers.OwnerOf(s) is null)
            .OrderBy(static s => SharedAddresses.ShownBy(s).Length == 0)
            .ThenBy(static s => s.Metadata.Text("creationTimestamp"), StringComparer.Ordinal)
            .ThenBy(static s => s.Key.ToString(), StringComparer.Ordinal))
        {
            (string Protocol, int Port)[] ports = [.. service.Spec.Items("ports").Select(static p => (ProtocolOf(p), (int)p.Long("port")))];
            (string Protocol, int Port) taken =
                ports.FirstOrDefault(p => owners.ContainsKey(p) || (listening.Contains(p) && service.Key != OfIngress));
            if (taken.Port == 0)
            {
                foreach ((string, int) port in ports)
                {
                    owners[port] = service.Key.ToString();
                }
            }

            string by = owners.TryGetValue(taken, out string? owner) && owner != service.Key.ToString() ? $" (by service {owner})" : "";
            decided.Add((service, taken.Port == 0 ? "" : $"port {taken.Port}/{taken.Protocol}{by}"));
        }

        return decided;
    }

    /// <summary>Lists the TCP ports that Services get if no host process listens on them.</summary>
    internal static IEnumerable<(int Port, KubeObject Service)> TcpPorts(IEnumerable<KubeObject> services) =>
        from decided in Decide(services, new HashSet<(string, int)>())
        from port in decided.Service.Spec.Items("ports")
        where decided.Taken.Length == 0 && ProtocolOf(port) == "TCP"
        select ((int)port.Long("port"), decided.Service);

    /// <summary>Builds the status of a Service whose addresses change.</summary>
    private static JsonObject StatusOf(IReadOnlyList<string> addresses, string taken, DateTimeOffset now)
    {
        JsonObject status = new() { ["loadBalancer"] = SharedAddresses.StatusOf(addresses, "VIP") };
        if (addresses.Count == 0 && taken.Length > 0)
        {
            status["conditions"] = new JsonArray(new JsonObject
            {
                ["type"] = AddressLost,
                ["status"] = "True",
                ["reason"] = "PortTaken",
                ["message"] = taken,
                ["lastTransitionTime"] = KubeTime.Format(now),
            });
        }

        return status;
    }

    private void ReportYielded()
    {
        KubeObject[] foreign = [.. _services.List().Where(static s => WantsAddress(s) && OtherBalancers.OwnerOf(s) is not null)];
        foreach (KubeObject service in foreign.Where(s => !_yielded.Contains(s.Uid)))
        {
            _events.Warning(service, "OtherLoadBalancer", $"the address from \"{OtherBalancers.OwnerOf(service)}\" stays; "
                + $"{OtherBalancers.Advice}; if it is gone, create the Service again");
        }

        _yielded = [.. foreign.Select(static s => s.Uid)];
    }

    private static bool WantsAddress(KubeObject service) =>
        service.Spec.Text("type") == "LoadBalancer" && service.Spec.Text("loadBalancerClass").Length == 0 && !service.IsDeleting;

    private static string ProtocolOf(JsonElement port) => port.Text("protocol") is { Length: > 0 } protocol ? protocol : "TCP";
}
