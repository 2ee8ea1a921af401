using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Machinery;
using Kapell.Network.ApiServers;
using Kapell.Network.LoadBalancer;
using Kapell.Traffic.Annotations;
using Kapell.Traffic.Gateways;
using Kapell.Traffic.Ingress;
using Microsoft.Extensions.Logging;

namespace Kapell.Network.Ingress;

/// <summary>Keeps the routing table, certificates and ports in sync with the Ingresses and Gateways, and writes their status.</summary>
internal sealed class IngressController : IReconciler<string>
{
    private const string ServiceIndex = "service";
    private static readonly GroupVersionResource Ingresses = new("networking.k8s.io", "v1", "ingresses");
    private static readonly GroupVersionResource Classes = new("networking.k8s.io", "v1", "ingressclasses");
    private static readonly TimeSpan PortPause = TimeSpan.FromSeconds(5), Reminder = TimeSpan.FromMinutes(5);
    private static readonly TimeSpan GatewayWait = TimeSpan.FromSeconds(5), RebuildPauseMax = TimeSpan.FromMilliseconds(250);
    private readonly KubeClient _client;
    private readonly SharedAddresses _addresses;
    private readonly IngressCertificates _certificates;
    private readonly Informer _ingresses, _classes, _services, _slices, _secrets;
    private readonly WorkQueue<string> _queue;
    private readonly EventRecorder _events;
    private readonly ILogger _log;
    private readonly TimeProvider _time;
    private readonly GatewayWatch _gateways;
    private readonly GatewayStatusWriter _statuses;
    private readonly Dictionary<int, IngressPort> _open = []; // by number; used only by the single worker
    private IReadOnlyList<KubeObject> _gatewayObjects = []; // used only by the single worker
    private TimeSpan _rebuildTime; // used only by the single worker
    private Dictionary<(string Ingress, string Message), long> _told = []; // with its timestamp; used only by the single worker
    private volatile IngressTable _table = new([], static (_, _) => new("", []), new(static _ => null, static _ => null));

    /// <param name="address">The address to publish in the Ingresses' status.</param>
    /// <param name="isShared">True if the cluster's other servers also serve the Ingresses.</param>
    public IngressController(
        KubeClient client, InformerFactory informers, EventRecorder events, IngressCertificates certificates, string address, bool isShared,
        TimeProvider time, ILogger log)
    {
        (_client, _events, _certificates, _time, _log) = (client, events, certificates, time, log);
        _queue = new WorkQueue<string>(time);
        _gateways = new GatewayWatch(client, informers, time, log);
        _gateways.Changed += () => _queue.Add("");
        _statuses = new GatewayStatusWriter(client, _gateways, time);
        _ingresses = informers.For(Ingresses);
        _classes = informers.For(Classes);
        _services = informers.For(Resources.Services);
        _slices = informers.For(Resources.EndpointSlices);
        _secrets = informers.For(Resources.Secrets);
        _addresses = new SharedAddresses(address, isShared ? _slices : null);
        _slices.AddIndex(ServiceIndex,
            static s => s.Labels.TryGetValue("kubernetes.io/service-name", out string? name) ? [s.Namespace + "/" + name] : []);
        foreach (Informer informer in (Informer[])[_ingresses, _classes, _services, _slices, _secrets])
        {
            informer.AddHandler(InformerHandler.ForAll(_ => _queue.Add("")));
        }
    }

    public string Name => "ingress";

    public IngressTable Table => _table;

    public required GatewayPorts Ports { get; init; }

    /// <summary>True if LoadBalancer Services get the same addresses as Gateways.</summary>
    public required bool HasLoadBalancer { get; init; }

    /// <summary>Creates a port from its number, and true for TLS.</summary>
    public required Func<int, bool, IngressPort> NewPort { get; init; }

    public required IngressClasses MoreClasses { get; init; }

    public IngressTunnel? Tunnel { get; init; }

    private Informer? Middlewares => _gateways.Of("Middleware");

    public Task RunAsync(CancellationToken stopping) =>
        Supervisor.RunAllAsync([ServeAsync, _gateways.RunAsync, running => _statuses.RunAsync(_log, running)], stopping);

    private async Task ServeAsync(CancellationToken stopping)
    {
        await Task.WhenAll(new[] { _ingresses, _classes, _services, _slices, _secrets }.Select(i => i.WaitForSyncAsync(stopping)));
        try
        {
            await _gateways.Started.WaitAsync(GatewayWait, _time, stopping);
            if (Middlewares is { } middlewares)
            {
                await middlewares.WaitForSyncAsync(stopping).WaitAsync(GatewayWait, _time, stopping);
            }
        }
        catch (TimeoutException)
        {
            Log.GatewaysLate(_log);
        }

        _queue.Add("");
        try
        {
            await new ReconcilerHost<string>(this, _queue, _log).RunAsync(1, stopping);
        }
        finally
        {
            await Task.WhenAll(_open.Values.Select(static p => p.DisposeAsync().AsTask()));
        }
    }

    public async Task<ReconcileResult> ReconcileAsync(string key, CancellationToken cancellation)
    {
        // Changes gather for as long as the last rebuild took, so that a burst of them leaves half of the time to requests.
        await _time.DelayAsync(_rebuildTime < RebuildPauseMax ? _rebuildTime : RebuildPauseMax, cancellation);
        long began = _time.GetTimestamp();
        KubeObject[] ours = GatewayInput.OldestFirst(_ingresses.List().Where(IsOurs));
        AnnotationSources sources = new(_services.Get, _secrets.Get) { Classes = MoreClasses, Middlewares = Middlewares?.List() ?? [] };
        _gatewayObjects = _gateways.List() ?? _gatewayObjects;
        GatewayPlan plan = new(new GatewayInput(_gatewayObjects, Find), ours, PortsNow(ours.Length > 0),
            new RouteGuards(ours, sources).Unenforced);
        IReadOnlyList<(KubeObject, string)> refused = _certificates.Take(ours, _secrets.Get, plan);
        _table = new IngressTable(ours, BackendOf, sources, plan) { Edition = (ulong)_time.GetTimestamp() };
        _rebuildTime = _time.GetElapsedTime(began);
        (int Number, bool IsTls)[] shared = ours.Length == 0 ? []
            : [.. new[] { (Ports.Http, false), (Ports.Https, true) }.Where(static p => p.Item1 > 0)];
        Dictionary<int, string> taken = await ListenAsync([.. shared, .. plan.Listeners.Select(static l => (l.Port, l.IsTls))],
            cancellation);
        string[] ofIngresses = [.. shared.Select(p => taken.GetValueOrDefault(p.Number)).OfType<string>()];
        _statuses.Publish(new GatewayStatus(plan, taken.Keys.ToHashSet(), _addresses, _time), _gatewayObjects);
        Tell([.. ours.SelectMany(i => ofIngresses.Select(message => (i, "PortNotServed", message))),
            .. plan.Listeners.Where(l => taken.ContainsKey(l.Port)).Select(l => (l.Gateway, "PortNotServed", taken[l.Port])),
            .. plan.RefusedHosts.Select(static r => (r.Key.Ingress, "HostNotServed", r.Value)),
            .. ours.SelectMany(UnroutedHosts),
            .. _table.Events,
            .. _table.Shadowed.Select(static s => (s.Ingress, "RuleShadowed", s.Message)),
            .. WithoutController(),
            .. refused.Select(static r => (r.Item1, "CertificateNotServed", r.Item2))]);
        foreach (KubeObject ingress in ours)
        {
            string[] shown = SharedAddresses.ShownBy(ingress);
            IReadOnlyList<string> wanted = _addresses.Wanted(isServed: ofIngresses.Length < shared.Length, shown);
            if (shown.SequenceEqual(wanted))
            {
                continue;
            }

            JsonObject json = ingress.ToNode();
            json["status"] = new JsonObject { ["loadBalancer"] = SharedAddresses.StatusOf(wanted, mode: "") };
            await _client.UpdateStatusAsync(Ingresses, ingress.Key, json, cancellation);
        }

        return taken.Count > 0 ? ReconcileResult.After(PortPause) : _told.Count > 0 ? ReconcileResult.After(Reminder)
            : ReconcileResult.Done;
    }

    private bool IsOurs(KubeObject ingress) => IngressClasses.NameOf(ingress) is { } name
        && (MoreClasses.Find(name) is not null || _classes.Get(new("", name))?.Spec.Text("controller") == IngressClasses.Controller);

    private IEnumerable<(KubeObject, string, string)> UnroutedHosts(KubeObject ingress) => ingress.Spec.Items("rules")
        .Select(rule => Tunnel?.WhyNotRouted(rule.Text("host"))).OfType<string>().Select(why => (ingress, "HostNotServed", why));

    private IEnumerable<(KubeObject, string, string)> WithoutController()
    {
        foreach (KubeObject ingress in _ingresses.List())
        {
            // A controller needs no IngressClass for an Ingress that has only the older annotation. The address shows that one serves it.
            bool isServedByAnnotation = !ingress.Spec.Has("ingressClassName") && SharedAddresses.ShownBy(ingress).Length > 0;
            if (IngressClasses.NameOf(ingress) is { } name && !IsOurs(ingress) && _classes.Get(new("", name)) is null
                && !isServedByAnnotation)
            {
                yield return (ingress, "ClassNotServed", $"no controller serves the class {name}: {IngressClasses.Advice(name)}");
            }
        }
    }

    /// <summary>Opens the wanted ports, and leaves all others to other programs.</summary>
    /// <returns>A message for each port that cannot be opened.</returns>
    private async Task<Dictionary<int, string>> ListenAsync(HashSet<(int Number, bool IsTls)> wanted, CancellationToken cancellation)
    {
        int[] unwanted = [.. _open.Where(p => !wanted.Contains((p.Key, p.Value.IsTls))).Select(static p => p.Key)];
        await Task.WhenAll(unwanted.Select(
            number => _open.Remove(number, out IngressPort? port) ? port.DisposeAsync().AsTask() : Task.CompletedTask));
        Dictionary<int, string> faults = [];
        foreach ((int number, bool isTls) in wanted.Where(p => !_open.ContainsKey(p.Number)))
        {
            IngressPort port = NewPort(number, isTls);
            if ((Ports.Reserved.Contains(number) ? "the port is reserved for the cluster; use another one"
                : await port.OpenAsync(cancellation) is { } error ? error + "; stop the program that has this port" : null) is { } fault)
            {
                faults[number] = $"the ingress cannot listen on {port.Address}: {fault}";
                if (!_told.Keys.Any(t => t.Message == faults[number]))
                {
                    Log.IngressWaits(_log, faults[number]);
                }
            }
            else
            {
                _open[number] = port;
                Log.IngressServes(_log, port.Address);
            }
        }

        return faults;
    }

    private KubeObject? Find(string kind, ObjectKey key) =>
        (kind switch { "Service" => _services, "Secret" => _secrets, _ => _gateways.Of(kind) })?.Get(key);

    /// <summary>Adds the ports of LoadBalancer Services. Ingresses hold theirs against any Service, so listeners may share them.</summary>
    private GatewayPorts PortsNow(bool hasIngresses) => Ports with
    {
        // Each server has its own reserved ports, but all must write the same status: with several, such a port only stays closed.
        Reserved = _addresses.IsAlone ? Ports.Reserved : [],
        Balanced = !HasLoadBalancer || _gatewayObjects.Count == 0 ? null
            : NodeBalancer.TcpPorts(_services.List()).Where(p => !hasIngresses || !Ports.IsOfIngresses(p.Port))
                .ToLookup(static p => p.Port, static p => p.Service),
    };

    /// <summary>
    /// Records a warning event for each new fault. Events expire, so a lasting fault is repeated, but not at every endpoint change.
    /// </summary>
    private void Tell(IReadOnlyList<(KubeObject Ingress, string Reason, string Message)> faults)
    {
        Dictionary<(string, string), long> told = [];
        foreach ((KubeObject ingress, string reason, string message) in faults.DistinctBy(static f => (f.Ingress.Uid, f.Message)))
        {
            // An edit that leaves the fault gets the event again, or the event would look older than the edit and outdated.
            string edition = $"{ingress.Uid} {ingress.Generation} {ingress.Metadata.Get("annotations")} {ingress.Metadata.Get("labels")}";
            if (!_told.TryGetValue((edition, message), out long at) || _time.GetElapsedTime(at) >= Reminder)
            {
                at = _time.GetTimestamp();
                _events.Warning(ingress, reason, message);
            }

            told[(edition, message)] = at;
        }

        _told = told;
    }

    private IngressBackend BackendOf(string space, JsonElement reference)
    {
        ObjectKey service = new(space, reference.Text("name"));
        return IngressBackend.Of(space, reference, _services.Get(service), _slices.Store.ByIndex(ServiceIndex, service.ToString()));
    }
}
