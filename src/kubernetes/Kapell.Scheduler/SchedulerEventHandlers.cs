using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Machinery;
using Kapell.Scheduler.Cache;
using Kapell.Scheduler.Framework;
using Kapell.Scheduler.Groups;
using Kapell.Scheduler.Queue;
using Microsoft.Extensions.Logging;

namespace Kapell.Scheduler;

/// <summary>Applies the informers' events to the cache and the queue, and retries the pods that an event can make schedulable.</summary>
internal sealed class SchedulerEventHandlers(
    PluginSources sources, IReadOnlyDictionary<string, PodProfile> profiles, Promises promises, SchedulingQueue queue, SchedulerInbox inbox,
    ILogger log)
{
    private readonly SchedulerCache _cache = sources.Cache;
    private readonly GroupStatusWriter _groupStatus = new(sources.Client, sources.PodGroups, sources.Time);
    private CancellationToken _running;

    /// <summary>Null until the first pod of a group, so that clusters without groups do no extra work.</summary>
    public PodGroups? Groups { get; private set; }

    private DateTimeOffset Now => sources.Time.GetSteadyNow();

    /// <param name="running">Stops the informers of optional resources and the writer of the groups' status.</param>
    public void Register(CancellationToken running)
    {
        _running = running;
        InformerFactory informers = sources.Informers;
        _ = informers.For(Resources.PodDisruptionBudgets);
        informers.For(Resources.Nodes).AddHandler(new InformerHandler
        {
            OnAdded = node => inbox.Post(() => NodeSeen(node)),
            OnUpdated = (_, node) => inbox.Post(() => NodeSeen(node)),
            OnDeleted = node => inbox.Post(() =>
            {
                _cache.RemoveNode(node.Name);
                queue.Notice(new ClusterChange(), Now); // removing a topology domain can satisfy a spread constraint
            }),
        });
        informers.For(Resources.Pods).AddHandler(new InformerHandler
        {
            OnAdded = pod => inbox.Post(() => PodSeen(null, pod)),
            OnUpdated = (old, pod) => inbox.Post(() =>
            {
                if (old.Status.Has("nominatedNodeName") && !pod.Status.Has("nominatedNodeName"))
                {
                    NominationCleared(old, pod);
                }

                PodSeen(old, pod);
            }),
            OnDeleted = pod => inbox.Post(() =>
            {
                PodGone(pod.Uid);
                if (Groups is not null && PodInfo.GroupOf(pod) is { } group)
                {
                    Groups.PodGone(group, pod.Uid, Now);
                }
            }),
        });
        foreach (GroupVersionResource resource in sources.Awaited)
        {
            ClusterChange change = new() { Resource = resource };
            informers.For(resource).AddHandler(InformerHandler.ForAll(_ => inbox.Post(() => queue.Notice(change, Now))));
        }

        OptionalInformer[] optional = sources.HasDevices ? [sources.CsiDrivers, sources.TaintRules] : [sources.CsiDrivers];
        foreach (OptionalInformer informer in optional.Append(sources.Capacities))
        {
            ClusterChange change = new() { Resource = informer.Resource };
            inbox.Start(FollowAsync(informer, InformerHandler.ForAll(_ => inbox.Post(() => queue.Notice(change, Now)))));
        }
    }

    /// <summary>Removes a pod's nomination, and retries the pods that could use the freed resources.</summary>
    public void Withdraw(string uid)
    {
        if (promises.Remove(uid) is { } pod)
        {
            queue.Notice(new ClusterChange { Gone = pod }, Now);
        }
    }

    /// <summary>Retries a pod that has lost its nomination, and the pods that this nomination blocked.</summary>
    private void NominationCleared(KubeObject old, KubeObject pod)
    {
        promises.Remove(pod.Uid);
        if (pod.Spec.Text("nodeName").Length == 0)
        {
            // A nomination blocks no pod of higher priority. Retrying the preemptor would displace the others again, without end.
            PodInfo nominated = new PodInfo(old).On(old.Status.Text("nominatedNodeName"));
            queue.Notice(new ClusterChange { Gone = nominated }, nominated.Priority, Now);
        }
    }

    private async Task FollowAsync(OptionalInformer informer, InformerHandler handler)
    {
        try
        {
            await informer.FollowAsync(handler, _running);
        }
        catch (OperationCanceledException) when (_running.IsCancellationRequested)
        {
            // Normal shutdown.
        }
    }

    private PodGroups StartGroups()
    {
        PodGroups groups = new(sources.PodGroups, _cache, queue, _groupStatus,
            p => profiles.GetValueOrDefault(p.SchedulerName)?.KeepsGangs == true);
        inbox.Start(_groupStatus.RunAsync(log, _running));
        inbox.Start(FollowAsync(sources.PodGroups, new InformerHandler
        {
            OnAdded = group => inbox.Post(() => groups.GroupSeen(group.Key, Now)),
            OnUpdated = (old, group) =>
            {
                if (!RawJson.Same(old.Spec, group.Spec))
                {
                    inbox.Post(() => groups.GroupSeen(group.Key, Now));
                }
            },
        }));
        return groups;
    }

    private void NodeSeen(KubeObject node)
    {
        KubeObject? before = _cache.Node(node.Name)?.Node;
        _cache.SetNode(node);
        if (before is null || ChangedForScheduling(before, node))
        {
            queue.Notice(new ClusterChange { Node = _cache.Node(node.Name) }, Now);
        }
    }

    /// <summary>True if a node update affects scheduling. Heartbeats change only conditions and must not requeue pending pods.</summary>
    private static bool ChangedForScheduling(KubeObject a, KubeObject b) => !RawJson.Same(a.Spec, b.Spec)
        || !RawJson.Same(a.Status.Get("allocatable"), b.Status.Get("allocatable"))
        || !RawJson.Same(a.Metadata.Get("labels"), b.Metadata.Get("labels"))
        || !RawJson.Same(a.Status.Get("declaredFeatures"), b.Status.Get("declaredFeatures"));

    /// <param name="old">The previous state; null for a new pod.</param>
    /// <param name="pod">The current state.</param>
    private void PodSeen(KubeObject? old, KubeObject pod)
    {
        PodInfo info = new(pod);
        if (info.Group is { } group)
        {
            (Groups ??= StartGroups()).PodSeen(group, info, Now);
        }

        if (info.IsTerminal)
        {
            PodGone(pod.Uid);
        }
        else if (info.NodeName.Length > 0)
        {
            queue.Remove(pod.Uid);
            Withdraw(pod.Uid);
            PodInfo? before = old is null || _cache.IsAssumed(pod.Uid) ? null : _cache.Find(pod.Uid);
            _cache.SetPod(info);
            NoticePlaced(before, info);
        }
        else if (!profiles.TryGetValue(info.SchedulerName, out PodProfile? profile) || _cache.Contains(pod.Uid))
        {
            return; // the pod belongs to another scheduler, or is assumed and being bound
        }
        else if (pod.IsDeleting || (info.IsGated && profile.KeepsGated))
        {
            queue.Remove(pod.Uid);
            Withdraw(pod.Uid);
        }
        else
        {
            if (info.NominatedNode is { Length: > 0 } node)
            {
                promises.Set(info.On(node));
            }

            queue.AddOrUpdate(info, Now);
        }
    }

    /// <summary>
    /// Retries unschedulable pods: a scheduled or relabeled pod can satisfy their affinity, and a resized one frees resources. Other status
    /// updates are ignored.
    /// </summary>
    /// <param name="before">The pod's previous cache entry; null if the watch shows it on a node for the first time.</param>
    /// <param name="pod">The current state.</param>
    private void NoticePlaced(PodInfo? before, PodInfo pod)
    {
        if (before is null)
        {
            queue.Notice(new ClusterChange { Placed = pod }, Now);
        }
        else if (before.KindText != pod.KindText // the previous object may be packed, and reading it would parse it again
            || pod.Requests.MilliCpu < before.Requests.MilliCpu || pod.Requests.Memory < before.Requests.Memory)
        {
            queue.Notice(new ClusterChange { Placed = pod }, Now);
            queue.Notice(new ClusterChange { Gone = before }, Now);
        }
    }

    private void PodGone(string uid)
    {
        queue.Remove(uid);
        Withdraw(uid);
        if (_cache.Find(uid) is { } pod)
        {
            _cache.RemovePod(uid);
            queue.Notice(new ClusterChange { Gone = pod }, Now);
        }
    }
}
