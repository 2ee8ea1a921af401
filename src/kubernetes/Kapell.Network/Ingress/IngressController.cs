using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Machinery;
using Kapell.Network.ApiServers;
using Kapell.Traffic.Annotations;
using Kapell.Traffic.Ingress;
using Kapell.Traffic.Routing;
using Microsoft.Extensions.Logging;

namespace Kapell.Network.Ingress;

/// <summary>Keeps the routing table, certificates and ports in sync with the Ingresses and Gateways, and writes their status.</summary>
internal sealed class IngressController : IReconciler<string>
{
    /// <summary>The queue's key for the whole table. Each other key is a Service whose endpoints have changed.</summary>
    private const string Everything = "";

    /// <summary>Changes of endpoints lengthen the table's file, and pass its limit unchecked. Beyond this it is rebuilt.</summary>
    private const int AmendedBytesMax = 1 << 20;

    private static readonly ObjectKey ApiService = new("default", "kubernetes");
    private static readonly TimeSpan PortPause = TimeSpan.FromSeconds(5), RebuildPauseMax = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan GatewayWait = TimeSpan.FromSeconds(5), GatewayWaitWhileServed = TimeSpan.FromMinutes(1);
    private readonly SharedAddresses _addresses;
    private readonly RoutedObjects _objects;
    private readonly WorkQueue<string> _queue;
    private readonly ILogger _log;
    private readonly TimeProvider _time;
    private readonly GatewayStatusWriter _statuses;
    private readonly IngressStatusWriter _ingressStatuses;
    private readonly IngressService _service;
    private readonly RouteWarnings _warnings; // used only by the single worker, like the following fields
    private IReadOnlyList<KubeObject> _gatewayObjects = [];
    private Dictionary<int, string> _taken = [];
    private TimeSpan _rebuildTime;
    private RoutingPlan? _served; // null while a rebuild is due
    private int _amendedBytes;

    /// <param name="address">The address to publish in the Ingresses' status.</param>
    /// <param name="node">The name of this server's node; null if it is unknown.</param>
    /// <param name="isShared">True if the cluster's other servers also serve the Ingresses.</param>
    public IngressController(KubeClient client, InformerFactory informers, EventRecorder events, string address, string? node,
        bool isShared, TimeProvider time, ILogger log)
    {
        (_time, _log) = (time, log);
        _queue = new WorkQueue<string>(time);
        _objects = new RoutedObjects(informers, new GatewayWatch(client, informers, time, log), Requeue, NoteEndpoints);
        _addresses = new SharedAddresses(address, isShared ? _objects.Slices : null);
        _statuses = new GatewayStatusWriter(client, _objects.Gateways, time);
        _ingressStatuses = new IngressStatusWriter(client, _objects.Ingresses, time);
        _service = new IngressService(client, _objects.Services, _objects.Slices, _addresses, node, time);
        _warnings = new RouteWarnings(events, time);
    }

    public string Name => "ingress";

    public required IngressSettings Settings { get; init; }

    public required RoutePlanner Planner { get; init; }

    public required IngressOutlet Outlet { get; init; }

    /// <summary>True if LoadBalancer Services get the same addresses as Gateways.</summary>
    public required bool HasLoadBalancer { get; init; }

    /// <summary>The addresses for every status, if the administrator names them.</summary>
    public IReadOnlyList<string> Published { get; init; } = [];

    /// <summary>The addresses that a lone server publishes in place of its node's, because it listens only on them.</summary>
    public IReadOnlyList<string> OnlyAddresses { get; init; } = [];

    public IngressTunnel? Tunnel { get; init; }

    private IngressClasses MoreClasses => field ??= new IngressClasses(Settings.Classes);

    public Task RunAsync(CancellationToken stopping) => Supervisor.RunAllAsync(
        [ServeAsync, _objects.Gateways.RunAsync, running => _statuses.RunAsync(_log, running),
            running => _ingressStatuses.RunAsync(_log, running), running => _service.RunAsync(_log, running)], stopping);

    public async Task<ReconcileResult> ReconcileAsync(string key, CancellationToken cancellation)
    {
        if (key != Everything)
        {
            string[] service = key.Split('/', 2);
            await AmendAsync(new ObjectKey(service[0], service[1]), cancellation);
            return ReconcileResult.Done;
        }

        // Changes gather for as long as the last rebuild took, so that a burst of them leaves half of the time to requests.
        await _time.DelayAsync(_rebuildTime < RebuildPauseMax ? _rebuildTime : RebuildPauseMax, cancellation);
        try
        {
            await RebuildAsync(cancellation);
        }
        catch (Exception e) when (!cancellation.IsCancellationRequested)
        {
            Outlet.Fault = e.Message;
            _queue.AddAfter(key, PortPause); // the queue's own back-off grows to minutes
            throw;
        }

        if (_taken.Count > 0)
        {
            return ReconcileResult.After(PortPause);
        }

        return _warnings.HasAny ? ReconcileResult.After(RouteWarnings.Reminder) : ReconcileResult.Done;
    }

    private void Requeue() => _queue.Add(Everything);

    // The slices of these two Services also decide which addresses are published.
    private void NoteEndpoints(ObjectKey service) =>
        _queue.Add(service == ApiService || service == IngressService.Key ? Everything : service.ToString());

    /// <summary>Serves one Service's new endpoints without building a table. If that fails, a rebuild follows.</summary>
    private async Task AmendAsync(ObjectKey service, CancellationToken cancellation)
    {
        RoutingPlan? plan = _served;
        _served = null;
        try
        {
            EndpointChange change = new(service, _objects.SlicesOf(service));
            if (plan?.Uses(change) != true)
            {
                _served = plan;
                return;
            }

            byte[] bytes = change.ToBytes();
            _amendedBytes += bytes.Length;
            if (_amendedBytes <= AmendedBytesMax)
            {
                plan.Apply(change);
                _served = await Outlet.TryAmendAsync(bytes, cancellation) ? plan : null;
            }
        }
        finally
        {
            if (_served is null)
            {
                Requeue();
            }
        }
    }

    private async Task ServeAsync(CancellationToken stopping)
    {
        // A table from incomplete caches would close routes that are being served.
        await _objects.WaitForSyncAsync(Outlet.ServesAlready ? GatewayWaitWhileServed : GatewayWait, _time, _log, stopping);
        Requeue();
        await new ReconcilerHost<string>(this, _queue, _log).RunAsync(1, stopping);
    }

    private async Task RebuildAsync(CancellationToken cancellation)
    {
        long began = _time.GetTimestamp();
        RoutingPlan? former = _served;
        _served = null;
        KubeObject[] ours = [.. _objects.Ingresses.List().Where(IsOurs)];
        _gatewayObjects = _objects.Gateways.List() ?? _gatewayObjects;
        IngressSettings settings = Settings with
        {
            IsAlone = _addresses.IsAlone,
            Cluster = _objects.Services.Get(ApiService)?.Uid ?? "",
        };
        RoutingPlan plan = Planner.Plan([.. ours, .. _gatewayObjects], _objects.Source(HasLoadBalancer), settings);
        _rebuildTime = _time.GetElapsedTime(began);
        Dictionary<int, string> taken = await Outlet.ServeAsync(plan, Requeue, cancellation);
        foreach (string fault in taken.Values.Except(_taken.Values))
        {
            Log.IngressWaits(_log, fault);
        }

        (_taken, _served, _amendedBytes) = (taken, plan, plan == former ? _amendedBytes : 0);
        IReadOnlyList<string>[] fronts = [Published, _service.Addresses, settings.IsAlone ? OnlyAddresses : []];
        PublishedAddresses addresses = new(_addresses, fronts.FirstOrDefault(static front => front.Count > 0, []));
        _statuses.Publish(new GatewayStatus(plan.Gateways, taken.Keys.ToHashSet(), addresses, _time), _gatewayObjects);
        _ingressStatuses.Publish(ours, addresses, isServed: plan.SharedPorts.Any(port => !taken.ContainsKey(port.Number)));
        _service.Publish(isServing: plan.Ports.Any(port => !taken.ContainsKey(port.Number)));
        _warnings.Tell(FaultsOf(plan, ours));

        // Port 443 may be another program's on purpose, unless a site has TLS or the administrator has chosen the addresses.
        bool needsTls = OnlyAddresses.Count > 0 || ours.Any(static ingress => ingress.Spec.Items("tls").Any())
            || plan.Gateways.Listeners.Any(listener => listener.Port == settings.HttpsPort);
        Outlet.Fault = taken.Where(port => needsTls || port.Key != settings.HttpsPort)
            .Select(static port => $"{port.Value}. Stop the program that has the port; or leave it there, with kapell up --disable ingress")
            .FirstOrDefault();
    }

    private IEnumerable<(KubeObject, string, string)> FaultsOf(RoutingPlan plan, KubeObject[] ours)
    {
        string[] ofIngresses = [.. plan.SharedPorts.Select(p => _taken.GetValueOrDefault(p.Number)).OfType<string>()];
        HashSet<string> refused = [.. Planner.Refused.Keys.Select(static o => o.Uid)];
        return
        [
            .. Planner.Refused.Select(static r => (r.Key, "RouteNotServed", "none of its rules is served: " + r.Value)),
            .. ours.SelectMany(i => ofIngresses.Select(message => (i, "PortNotServed", message))),
            .. plan.Gateways.Listeners.Where(l => _taken.ContainsKey(l.Port)).Select(l => (l.Gateway, "PortNotServed", _taken[l.Port])),
            .. plan.Gateways.RefusedHosts.Select(static r => (r.Key.Ingress, "HostNotServed", r.Value)),
            .. plan.Input.Objects.Where(o => Tunnel is not null && RoutingPlan.IsIngress(o)).SelectMany(UnroutedHosts),
            .. plan.RefusedCertificates.Select(static r => (r.Ingress, "CertificateNotServed", r.Message)),
            .. plan.Table.Events.Where(e => !refused.Contains(e.Ingress.Uid)).OrderBy(static e => e.Reason != "RouteNotServed"),
            .. plan.Table.Shadowed.Select(static s => (s.Ingress, "RuleShadowed", s.Message)),
            .. WithoutController(),
        ];
    }

    private bool IsOurs(KubeObject ingress) => IngressClasses.NameOf(ingress) is { } name
        && MoreClasses.Serves(name, _objects.Classes.Get(new("", name))?.Spec.Text("controller"));

    private IEnumerable<(KubeObject, string, string)> UnroutedHosts(KubeObject ingress) => ingress.Spec.Items("rules")
        .Select(rule => Tunnel?.WhyNotRouted(rule.Text("host"))).OfType<string>().Select(why => (ingress, "HostNotServed", why));

    private IEnumerable<(KubeObject, string, string)> WithoutController()
    {
        foreach (KubeObject ingress in _objects.Ingresses.List())
        {
            // A controller needs no IngressClass for an Ingress that has only the older annotation. The address shows that one serves it.
            bool isServedByAnnotation = !ingress.Spec.Has("ingressClassName") && SharedAddresses.ShownBy(ingress).Length > 0;
            if (IngressClasses.NameOf(ingress) is { } name && !IsOurs(ingress) && _objects.Classes.Get(new("", name)) is null
                && !isServedByAnnotation)
            {
                yield return (ingress, "ClassNotServed", $"no controller serves the class {name}: {IngressClasses.Advice(name)}");
            }
        }
    }
}
