using System.Collections.Concurrent;
using System.Net;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Hosting;

/// <summary>The cached objects of all hosted clusters, and their doors. They stay usable while the API server is down.</summary>
internal sealed class ClusterCache : IRouterDirectory
{
    private const string ClusterIndex = "cluster", VolumeIndex = "volume";
    private readonly Lock _gate = new(); // guards _tenants and _allotments
    private readonly Dictionary<ObjectKey, Tenant> _tenants = [];
    private readonly Dictionary<ObjectKind, Informer> _parts = [];
    private readonly Informer _clusters, _namespaces, _ranges;
    private readonly TimeProvider _time;
    private Allotments? _allotments;

    public ClusterCache(KubeClient client, HostingSettings settings, TimeProvider time, ILoggerFactory logs)
    {
        Settings = settings;
        _time = time;
        Informers = new InformerFactory(client, time, logs);
        _clusters = Informers.For(HostedCluster.Resource);
        _clusters.AddIndex(VolumeIndex, static c => [$"{c.Namespace}/{new HostedCluster(c).Volume}"]);
        _clusters.AddHandler(InformerHandler.ForAll(c => Announce([c])));
        foreach (ObjectKind kind in Enum.GetValues<ObjectKind>().Where(static kind => kind != ObjectKind.Cluster))
        {
            _parts[kind] = Informers.For(LiveFacts.ResourceOf(kind), new InformerOptions { LabelSelector = HostedCluster.Label });
            _parts[kind].AddHandler(new InformerHandler
            {
                OnAdded = AnnounceUsersOf,
                OnUpdated = (before, _) => AnnounceUsersOf(before),
                OnDeleted = AnnounceUsersOf,
            });
        }

        _parts[ObjectKind.Pod].AddIndex(ClusterIndex, static pod => [$"{ClusterOf(pod)}"]);
        _parts[ObjectKind.Claim].AddIndex(VolumeIndex,
            static claim => claim.Labels.ContainsKey(TenantObjects.NodeLabel) ? [VolumeOf(claim)] : []);
        _ranges = Informers.For(LiveFacts.LimitRanges);
        _namespaces = Informers.For(Resources.Namespaces);
        _namespaces.AddHandler(InformerHandler.ForAll(FollowNamespace));
    }

    /// <summary>Raised when an object or the door of a Cluster has changed.</summary>
    public event Action<ObjectKey>? Changed;

    /// <summary>Raised when a connection enters an unused door, or waits at one.</summary>
    public event Action<ObjectKey>? Entered;

    /// <summary>Raised when a door leads elsewhere, or the allotments may have changed.</summary>
    public event Action? Rerouted;

    public IEnumerable<ObjectKey> Clusters => _clusters.List().Select(static cluster => cluster.Key);

    public IEnumerable<KubeObject> AllottingNamespaces =>
        _namespaces.List().Where(static n => n.Annotations.ContainsKey(Allotments.Annotation));

    public InformerFactory Informers { get; }

    public HostingSettings Settings { get; private set; }

    /// <summary>The reasons why this router cannot listen on allotted ports.</summary>
    public ConcurrentDictionary<int, string> PortFaults { get; } = new();

    public Allotments Allotments
    {
        get
        {
            lock (_gate)
            {
                return _allotments ??= new Allotments(_namespaces.List(), Settings.Domain);
            }
        }
    }

    public void AnnounceAll() => Announce(_clusters.List());

    public void SetAddresses(IReadOnlyList<IPAddress> addresses)
    {
        if (!addresses.ToHashSet().SetEquals(Settings.Addresses))
        {
            Settings = Settings with { Addresses = addresses };
            AnnounceAll();
        }
    }

    public KubeObject? Get(ObjectKind kind, ObjectKey key) => _parts[kind].Get(key);

    /// <summary>Finds a Cluster with the memory of it, and forgets one that is gone.</summary>
    public (HostedCluster Cluster, Tenant Tenant)? Find(ObjectKey key)
    {
        lock (_gate)
        {
            KubeObject? found = _clusters.Get(key);
            if (_tenants.TryGetValue(key, out Tenant? tenant) && tenant.Uid != found?.Uid)
            {
                _tenants.Remove(key);
                tenant.Door.SleepIfIdle(TimeSpan.Zero);
                tenant = null;
            }

            if (found is null)
            {
                return null;
            }

            HostedCluster cluster = new(found);
            _tenants[key] = tenant ??= new Tenant(found.Uid, new Door(isAwake: false, () => Changed?.Invoke(key), _time)
            {
                Entered = () => Entered?.Invoke(key),
                Rerouted = () => Rerouted?.Invoke(),
            });
            tenant.Token = TenantKeys.Find(Get(ObjectKind.Secret, cluster.Named(cluster.Volume)))?.Token ?? tenant.Token;
            return (cluster, tenant);
        }
    }

    public RoutedCluster? Route(ObjectKey key)
    {
        if (Find(key) is not (HostedCluster cluster, Tenant tenant))
        {
            return null;
        }

        bool hasEnded = cluster.Object.IsDeleting && PodsOf(cluster).All(static pod => pod is null);
        return new RoutedCluster(tenant, [.. cluster.DnsNames], cluster.Object.Spec.Bool("expose"), hasEnded);
    }

    public IPEndPoint Reach(IPAddress pod, int port) => Settings.Reach(pod, port);

    public void NoteRefusal(Tenant tenant) => tenant.Door.Refused();

    public void NotePort(int port, string? fault) => PortFaults[port] = fault ?? "";

    public ClusterFacts FactsOf(HostedCluster cluster)
    {
        ObjectKey key = cluster.Object.Key;
        ClusterFacts facts = new(cluster, Settings, _time.GetUtcNow())
        {
            Namespace = _namespaces.Get(new ObjectKey("", key.Namespace)),
            LimitRanges = _ranges.Store.List(key.Namespace),
            RouterFaults = [.. Allotments.FaultsOf(key), .. Allotments.PortsOf(key).Select(port => PortFaults.GetValueOrDefault(port, ""))],
        };
        foreach (KubeObject pod in _parts[ObjectKind.Pod].Store.ByIndex(ClusterIndex, $"{key}"))
        {
            facts = facts.With(ObjectKind.Pod, pod.Name, pod);
        }

        foreach (KubeObject claim in cluster.VolumesOfNodes
            .SelectMany(volume => _parts[ObjectKind.Claim].Store.ByIndex(VolumeIndex, $"{key.Namespace}/{volume}")))
        {
            facts = facts.With(ObjectKind.Claim, claim.Name, claim);
        }

        foreach ((ObjectKind kind, string name) in ClusterFacts.NamesOf(cluster))
        {
            facts = facts.With(kind, name, Get(kind, cluster.Named(name)));
        }

        return facts;
    }

    /// <summary>The cluster's own pod for each replica; null for one without.</summary>
    public KubeObject?[] PodsOf(HostedCluster cluster) =>
        [.. cluster.ReplicaNames.Select(name => Get(ObjectKind.Pod, cluster.Named(name)) is { } pod && cluster.Owns(pod) ? pod : null)];

    /// <returns>Null unless the pod runs.</returns>
    public PodPort? PortOf(KubeObject? pod, int port = TenantState.Port)
    {
        if (pod is null || PodFacts.AddressOf(pod) is not { } own)
        {
            return null;
        }

        IPEndPoint reached = Settings.Reach(own, port);
        return new PodPort(reached.Address, reached.Port, PodTls.IsOn(pod));
    }

    public TenantOrder OrderFor(ClusterFacts facts)
    {
        HostedCluster cluster = facts.Cluster;
        TenantKeys? keys = TenantKeys.Find(facts.Find(ObjectKind.Secret, cluster.Volume));
        IEnumerable<string> nodes =
            NodePods.Of(facts).Where(static p => !p.IsDeleting).Select(static p => p.Labels[TenantObjects.NodeLabel]);
        PodPort?[] peers = [.. PodsOf(cluster).Select(pod => PortOf(pod))];
        return new TenantOrder([.. peers.Select(static p => p?.EndPoint)], cluster.HasServed || keys is { HasData: true }, [.. nodes])
        {
            PeersUseTls = peers.All(static p => p is null or { UsesTls: true }),
            Generation = keys?.Generation ?? 0,
            Spec = keys?.Spec ?? "",
            Router = Settings.Addresses is [var address, ..] ? new IPEndPoint(address, new Uri(Settings.Endpoint).Port) : null,
            Hosts = [.. Allotments.HostsOf(cluster.Object.Key)],
            Ports = [.. Allotments.PortsOf(cluster.Object.Key)],
        };
    }

    private static ObjectKey ClusterOf(KubeObject part) => new(part.Namespace, part.Labels.GetValueOrDefault(HostedCluster.Label, ""));

    private static string VolumeOf(KubeObject part) =>
        $"{part.Namespace}/{part.Labels.GetValueOrDefault(TenantObjects.VolumeLabel, part.Name)}";

    private void FollowNamespace(KubeObject space)
    {
        lock (_gate)
        {
            _allotments = null;
        }

        Rerouted?.Invoke();
        Announce(_clusters.Store.List(space.Name));
    }

    // A volume has the label of its former Cluster until the manager has relabelled it.
    private void AnnounceUsersOf(KubeObject part)
    {
        Changed?.Invoke(ClusterOf(part));
        Announce(_clusters.Store.ByIndex(VolumeIndex, VolumeOf(part)));
    }

    private void Announce(IEnumerable<KubeObject> clusters)
    {
        foreach (KubeObject cluster in clusters)
        {
            Changed?.Invoke(cluster.Key);
        }
    }
}
