using System.Net.Sockets;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Machinery;
using Kapell.Storage;
using Microsoft.Extensions.Logging;

namespace Kapell.Network.Proxy;

/// <summary>
/// Keeps the node's nftables rules in sync with Services and EndpointSlices. All changes since the last write go into one transaction. A
/// failed write is followed by a back-off and a full sync.
/// </summary>
internal sealed class ServiceProxy
{
    private const int BlindUdpDeletionsMax = 16;
    private const string ServiceIndex = "service";
    private const string ServiceName = "kubernetes.io/service-name";
    private static readonly ObjectKey NodeChanged = new("", "node");
    private static readonly ObjectKey Compare = new("", "compare");
    private readonly ProxyOptions _options;
    private readonly IRuleset _ruleset;
    private readonly EventRecorder _events;
    private readonly TimeProvider _time;
    private readonly ILogger _log;
    private readonly Informer _services;
    private readonly Informer _slices;
    private readonly Informer _nodes;
    private readonly DirtyKeys _dirty = new();
    private readonly RuleTable _table = new();
    private readonly NftScript _script;
    private readonly TableCheck _check;
    private readonly NodeServices _own;
    private readonly Backoff _backoff;
    private readonly ProxyMeters _meters;
    private readonly Dictionary<ObjectKey, ServicePart> _checked = []; // services whose health check port needs an update
    private NodeFacts _node;

    public ServiceProxy(
        InformerFactory informers, IRuleset ruleset, ProxyOptions options, EventRecorder events, TimeProvider time, Prng random,
        ILogger log)
    {
        _events = events;
        _options = options;
        _ruleset = ruleset;
        _time = time;
        _log = log;
        _node = new NodeFacts(options.NodeName, "");
        _script = new NftScript(options);
        _check = new TableCheck(ruleset);
        _own = new NodeServices(options.NodeDnsAddress, options.NodeApiServer);
        _backoff = new Backoff(TimeSpan.FromSeconds(1), 2, TimeSpan.FromSeconds(30), 0.2, random);
        _services = informers.For(Resources.Services);
        _slices = informers.For(Resources.EndpointSlices);
        _nodes = informers.For(Resources.Nodes, InformerOptions.Everything with { FieldSelector = "metadata.name=" + options.NodeName });
        _slices.AddIndex(ServiceIndex, s => ServiceOf(s) is { } key ? [key.ToString()] : []);
        _services.AddHandler(InformerHandler.ForAll(s => _dirty.Add(s.Key)));
        _meters = new ProxyMeters(Now);
        _slices.AddHandler(new InformerHandler
        {
            OnAdded = s => SliceChanged(null, s), OnUpdated = SliceChanged, OnDeleted = AddServiceOf,
        });
        _nodes.AddHandler(InformerHandler.ForAll(_ => _dirty.Add(NodeChanged)));
    }

    /// <summary>True once the kernel has the rules of all services that were there at the start.</summary>
    public bool IsReady { get; private set; }

    /// <summary>The time of the last successful write of rules.</summary>
    public DateTimeOffset WrittenAt { get; private set; }

    public DateTimeOffset Now => _time.GetUtcNow();

    public async Task RunAsync(CancellationToken stopping)
    {
        foreach (Informer informer in (Informer[])[_services, _slices, _nodes])
        {
            await informer.WaitForSyncAsync(stopping);
        }

        _script.Families = await IpFamily.UsableAsync(_ruleset, Socket.OSSupportsIPv6, NftScript.Probe, stopping);
        if (Socket.OSSupportsIPv6 && _script.Families.Count == 1)
        {
            Log.NoIpv6Rules(_log);
        }

        using ITimer comparing = _time.CreateTimer(_ => _dirty.Add(Compare), null, TableCheck.Every, TableCheck.Every);
        // The first transaction is a full sync, which also replaces the rules of the previous proxy process.
        bool anew = true;
        _dirty.Add(NodeChanged);
        foreach (KubeObject service in _services.List())
        {
            _dirty.Add(service.Key);
        }

        bool hasIpv6 = _script.Families.Contains(IpFamily.V6) && _options.ClusterRanges.Any(static r => IpFamily.Of(r) == IpFamily.V6);
        await using HealthPorts health = new(hasIpv6 ? System.Net.IPAddress.IPv6Any : System.Net.IPAddress.Any, _log);
        while (!stopping.IsCancellationRequested)
        {
            IReadOnlyCollection<ObjectKey> keys = await _dirty.TakeAsync(stopping);
            int triggers = _meters.Triggers;
            RuleChanges changes = Work([.. keys.Where(static k => k != Compare)]);
            anew = anew || (keys.Contains(Compare) && await IsDamagedAsync(stopping));
            while (!await WriteAsync(anew, changes, stopping))
            {
                anew = true;
            }

            anew = false;
            _meters.Programmed(triggers, Now);
            foreach ((ObjectKey key, ServicePart part) in _checked)
            {
                await health.SetAsync(key, part.HealthCheckPort, part.LocalEndpoints, stopping);
            }

            _checked.Clear();
        }
    }

    /// <summary>Handles an nftables notification: schedules a check if the proxy's table may have been deleted.</summary>
    public void Heard(RulesetChange change)
    {
        if (change.MayHaveRemoved(_options.Table))
        {
            _dirty.Add(Compare);
        }
    }

    /// <summary>
    /// Deletes the proxy's tables. Call it only for the final shutdown: over a restart the rules must keep connections working.
    /// </summary>
    public Task RemoveAsync(CancellationToken cancellation) => _ruleset.ApplyAsync(NftScript.Nothing(_options), cancellation);

    private RuleChanges Work(IReadOnlyCollection<ObjectKey> keys)
    {
        RuleChanges changes = new();
        IEnumerable<ObjectKey> services = keys.Where(k => k != NodeChanged);
        if ((keys.Contains(NodeChanged) || keys.Contains(NodeServices.ApiServer)) && ReadNode())
        {
            // A change of the node's zone affects the topology hints of every service.
            services = services.Union(_services.List().Select(s => s.Key));
        }

        foreach (ObjectKey key in services)
        {
            Work(key, changes);
        }

        return changes;
    }

    private void Work(ObjectKey key, RuleChanges changes)
    {
        try
        {
            ServicePart part = _services.Get(key) is { } service ? PartOf(service) : ServicePart.None;
            _table.Replace(key, part, changes);
            _checked[key] = part;
        }
        catch (Exception e)
        {
            Log.ServiceFailed(_log, e, key.ToString());
        }
    }

    private ServicePart PartOf(KubeObject service)
    {
        try
        {
            IReadOnlyList<KubeObject> slices = _own.Slices(service.Key, _slices.Store.ByIndex(ServiceIndex, service.Key.ToString()));
            ServicePart part = ServiceRules.Of(service, slices, _node, _options.MasqueradeAll);
            if (part.LeftOut is [var address, ..] && service.Key != NodeServices.ApiServer)
            {
                _events.Warning(service, "RulesRefused", $"The Service gets no traffic at {address}, because an API server listens there");
            }

            return part;
        }
        catch (RulesRefusedException e)
        {
            _events.Warning(service, "RulesRefused", "The Service gets no traffic: " + e.Message);
            return ServicePart.None;
        }
    }

    private async Task<bool> IsDamagedAsync(CancellationToken stopping)
    {
        try
        {
            bool isDamaged = await _check.IsDamagedAsync(stopping);
            if (isDamaged)
            {
                Log.RulesDamaged(_log, _options.Table);
            }

            return isDamaged;
        }
        catch (RulesetException e)
        {
            Log.CompareFailed(_log, _options.Table, e.Message);
            return false;
        }
    }

    private async Task<bool> WriteAsync(bool anew, RuleChanges changes, CancellationToken stopping)
    {
        if (!anew && changes.IsEmpty)
        {
            return true;
        }

        long began = _time.GetTimestamp();
        try
        {
            await _ruleset.ApplyAsync(anew ? _script.Everything(_table) : _script.Changes(changes), stopping);
            await ForgetUdpAsync(changes.Deleted, anew ? _table.Elements : changes.Added, stopping);
            if (anew && _options is { PodInterface.Length: > 0, NodePortsOnLoopback: true })
            {
                await _ruleset.OpenLoopbackAsync(_options.PodInterface, stopping);
            }
        }
        catch (RulesetException e)
        {
            if (anew)
            {
                HungCalls.Report(_options.Table, $"Services do not follow their pods, because nft fails: {e.Message}");
            }

            TimeSpan wait = _backoff.Next();
            Log.RulesFailed(_log, wait.TotalSeconds, e.Message);
            await _time.DelayAsync(wait, stopping);
            return false;
        }

        _check.Written([.. _script.Families.Select(f => (f.Table, _options.Table))]);
        HungCalls.Clear(_options.Table);
        _backoff.Reset();
        WrittenAt = Now;
        ProxyMeters.Written(_time.GetElapsedTime(began), WrittenAt);
        if (anew)
        {
            IsReady = true;
            Log.RulesInPlace(_log, _table.Services, _time.GetElapsedTime(began).TotalMilliseconds);
        }

        return true;
    }

    // UDP has no connection close: without deleting its conntrack entry, a client that keeps sending would stay on the old endpoint.
    // A flow that began while a service's rules were missing would stay without an endpoint.
    private async Task ForgetUdpAsync(IEnumerable<ElementKey> deleted, IEnumerable<Element> added, CancellationToken stopping)
    {
        HashSet<(string Address, int Port)> flows = [];
        foreach (ElementKey key in deleted.Concat(added.Where(e => !e.Key.Map.Contains('_', StringComparison.Ordinal)).Select(e => e.Key)))
        {
            string[] parts = key.Key.Split(" . ");
            if (parts is [.., "udp", string port])
            {
                flows.Add((parts.Length == 3 ? parts[0] : "", int.Parse(port, System.Globalization.CultureInfo.InvariantCulture)));
            }
        }

        // Each deletion starts a process, and one service can have thousands of ports, nearly all without traffic.
        if (flows.Count > BlindUdpDeletionsMax)
        {
            try
            {
                IReadOnlySet<(string Address, int Port)> tracked = await _ruleset.ListUdpAsync(_script.Families, stopping);
                flows.IntersectWith(tracked.Concat(tracked.Select(static t => ("", t.Port))));
            }
            catch (RulesetException e)
            {
                Log.UdpListFailed(_log, e.Message);
                return;
            }
        }

        foreach ((string address, int port) in flows)
        {
            try
            {
                await _ruleset.ForgetUdpAsync(address, port, stopping);
            }
            catch (RulesetException e)
            {
                Log.UdpFailed(_log, address, port, e.Message);
            }
        }
    }

    private bool ReadNode()
    {
        string zone = _nodes.Get(new ObjectKey("", _options.NodeName))?.Labels.GetValueOrDefault("topology.kubernetes.io/zone") ?? "";
        IEnumerable<string> servers =
            from slice in _slices.Store.ByIndex(ServiceIndex, NodeServices.ApiServer.ToString())
            from port in slice.Root.Items("ports")
            from endpoint in slice.Root.Items("endpoints")
            from address in endpoint.Items("addresses")
            select $"{address}:{port.Long("port")}";

        // A server that has left the list may only be restarting. Without a new one, the union is the same object.
        NodeFacts now = new(_options.NodeName, zone) { ApiServers = _node.ApiServers.Union(servers) };
        bool changed = now != _node;
        _node = now;
        return changed;
    }

    private void SliceChanged(KubeObject? old, KubeObject slice)
    {
        if (ServiceOf(slice) is { } key)
        {
            _meters.SliceChanged(old, slice);
            _dirty.Add(key);
        }
    }

    private void AddServiceOf(KubeObject slice)
    {
        if (ServiceOf(slice) is { } key)
        {
            _dirty.Add(key);
        }
    }

    private static ObjectKey? ServiceOf(KubeObject slice) =>
        slice.Labels.TryGetValue(ServiceName, out string? name) ? new ObjectKey(slice.Namespace, name) : null;
}
