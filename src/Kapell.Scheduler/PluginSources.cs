using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Machinery;
using Kapell.Scheduler.Cache;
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
    public bool HasDevices { get; init; } = true;

    /// <summary>The in-flight device allocations, shared by all profiles.</summary>
    public ClaimReservations Reservations { get; } = new();

    /// <summary>Extended resources that only extenders account for.</summary>
    public IReadOnlyCollection<string> OwnedByOthers { get; init; } = [];

    /// <summary>The resources besides nodes and pods whose changes can make a pod schedulable.</summary>
    public IReadOnlyCollection<GroupVersionResource> Awaited => _awaited;

    /// <summary>Returns the resource's informer, and registers its changes as a reason to retry unschedulable pods.</summary>
    public Informer Await(GroupVersionResource resource)
    {
        _awaited.Add(resource);
        return informers.For(resource);
    }
}
