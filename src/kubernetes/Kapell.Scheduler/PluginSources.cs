using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Machinery;
using Kapell.Scheduler.Cache;
using Kapell.Scheduler.Framework;
using Kapell.Scheduler.Plugins.DynamicResources;

namespace Kapell.Scheduler;

/// <summary>The client, informers and shared state that plugins are built from.</summary>
internal sealed class PluginSources(KubeClient client, InformerFactory informers, SchedulerCache cache, TimeProvider time)
{
    private readonly HashSet<GroupVersionResource> _awaited = [];

    public KubeClient Client => client;

    public InformerFactory Informers => informers;

    public SchedulerCache Cache => cache;

    public TimeProvider Time => time;

    /// <summary>True if the API server serves resource.k8s.io/v1.</summary>
    public bool HasDevices { get; private set; } = true;

    public OptionalInformer TaintRules { get; } = new(Resources.DeviceTaintRules, client, informers, time);

    /// <summary>
    /// The CSIDrivers; optional, because the role of a cluster autoscaler that an earlier release set up cannot list them.
    /// </summary>
    public OptionalInformer CsiDrivers { get; } = new(new("storage.k8s.io", "v1", "csidrivers"), client, informers, time);

    public OptionalInformer Capacities { get; } = new(new("storage.k8s.io", "v1", "csistoragecapacities"), client, informers, time);

    public OptionalInformer PodGroups { get; } = new(Resources.PodGroups, client, informers, time);

    /// <summary>The in-flight device allocations, shared by all profiles.</summary>
    public ClaimReservations Reservations { get; } = new();

    /// <summary>Extended resources that only extenders account for.</summary>
    public IReadOnlyCollection<string> OwnedByOthers { get; init; } = [];

    /// <summary>The resources besides nodes and pods whose changes can make a pod schedulable.</summary>
    public IReadOnlyCollection<GroupVersionResource> Awaited => _awaited;

    /// <summary>Finds out which of the plugins' optional resources can be read. Call it before the plugins are built.</summary>
    public async Task DiscoverAsync(CancellationToken stopping)
    {
        await CsiDrivers.ProbeAsync(stopping);
        await Capacities.ProbeAsync(stopping);
        HasDevices = await DeviceApi.IsServedAsync(client, time, stopping);
        if (HasDevices)
        {
            await TaintRules.ProbeAsync(stopping);
        }
    }

    /// <summary>Returns the resource's informer, and registers its changes as a reason to retry unschedulable pods.</summary>
    public Informer Await(GroupVersionResource resource)
    {
        _awaited.Add(resource);
        return informers.For(resource);
    }
}
