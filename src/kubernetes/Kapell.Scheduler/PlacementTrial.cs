using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Machinery;
using Kapell.Scheduler.Cache;
using Kapell.Scheduler.Configuration;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler;

/// <summary>
/// A scheduling simulation, in which nodes and pods can be added and removed and every change is undone afterwards. Used by the cluster
/// autoscaler. Not thread-safe.
/// </summary>
public sealed class PlacementTrial
{
    private readonly SchedulerCache _cache;
    private readonly SchedulingAlgorithm _algorithm;
    private readonly Stack<Action> _undo = new();
    private readonly Dictionary<string, KubeObject> _pods = new(StringComparer.Ordinal); // the pods of the last refresh, by UID

    internal PlacementTrial(SchedulerCache cache, IReadOnlyList<IFilterPlugin> filters) =>
        (_cache, _algorithm) = (cache, new SchedulingAlgorithm(filters, [], new Prng(1)));

    /// <summary>Creates an empty simulation with the default profile's filters. The caller runs the informers afterwards.</summary>
    public static async Task<PlacementTrial> CreateAsync(KubeClient client, InformerFactory informers, TimeProvider time,
        CancellationToken cancellation)
    {
        SchedulerCache cache = new();
        PluginSources sources = new(client, informers, cache, time);
        await sources.DiscoverAsync(cancellation);
        return new PlacementTrial(cache, PluginSet.Of(ProfileSettings.Default("default-scheduler"), sources).Filters);
    }

    /// <summary>Returns the node with this name, or null.</summary>
    public NodeInfo? Node(string name) => _cache.Node(name) is { Node: not null } node ? node : null;

    /// <summary>Updates the simulation to the cluster's current nodes and pods. No trial may be in progress.</summary>
    public void Refresh(IReadOnlyList<KubeObject> nodes, IReadOnlyList<KubeObject> pods)
    {
        Check.That(_undo.Count == 0);
        foreach (KubeObject node in nodes.Where(n => !ReferenceEquals(_cache.Node(n.Name)?.Node, n)))
        {
            _cache.SetNode(node);
        }

        HashSet<string> names = [.. nodes.Select(static n => n.Name)];
        foreach (NodeInfo gone in _cache.Nodes.All.Where(n => n.Node is not null && !names.Contains(n.Name)))
        {
            _cache.RemoveNode(gone.Name);
        }

        HashSet<string> there = new(StringComparer.Ordinal);
        foreach (KubeObject pod in pods)
        {
            there.Add(pod.Uid);
            if (!_pods.TryGetValue(pod.Uid, out KubeObject? known) || !ReferenceEquals(known, pod))
            {
                _pods[pod.Uid] = pod;
                Set(new PodInfo(pod));
            }
        }

        foreach (string gone in _pods.Keys.Where(uid => !there.Contains(uid)).ToArray())
        {
            _pods.Remove(gone);
            _cache.RemovePod(gone);
        }
    }

    /// <summary>Starts a trial. Disposing of the result undoes all changes made since. Trials can be nested.</summary>
    public Trial Begin() => new(this, _undo.Count);

    /// <summary>Adds a hypothetical node, and those of its DaemonSet pods that fit on it.</summary>
    public void AddNode(KubeObject node, IEnumerable<PodInfo> own)
    {
        _cache.SetNode(node);
        _undo.Push(() => _cache.RemoveNode(node.Name));
        foreach (PodInfo pod in own)
        {
            if (Refusal(pod, node.Name) is null)
            {
                Put(pod.On(node.Name));
            }
        }
    }

    /// <summary>Removes a node from scheduling. Its pods remain until they are removed separately.</summary>
    public void RemoveNode(string name)
    {
        KubeObject node = Node(name)!.Node!;
        _cache.RemoveNode(name);
        _undo.Push(() => _cache.SetNode(node));
    }

    /// <summary>Removes a pod from its node until the current trial ends.</summary>
    public void RemovePod(PodInfo pod)
    {
        _cache.RemovePod(pod.Uid);
        _undo.Push(() => _cache.SetPod(pod));
    }

    /// <summary>Places the pod on the first node where it fits.</summary>
    /// <param name="pod">A pod without a node.</param>
    /// <param name="among">The nodes that may be tried; null for all.</param>
    /// <returns>The node's name; null if the pod fits on none.</returns>
    public string? Place(PodInfo pod, IReadOnlyCollection<string>? among = null)
    {
        string? found = _algorithm.FirstFit(pod, _cache.Nodes, among?.Select(_cache.Node).OfType<NodeInfo>());
        if (found is not null)
        {
            Put(pod.On(found));
        }

        return found;
    }

    /// <summary>Returns the reasons why the pod does not fit on the node; null if it fits.</summary>
    public IReadOnlyList<string>? Refusal(PodInfo pod, string node) => _algorithm.Ask(pod, _cache.Nodes, _cache.Node(node)!).Reasons;

    private void Put(PodInfo pod)
    {
        _cache.Assume(pod);
        _undo.Push(() => _cache.RemovePod(pod.Uid));
    }

    private void Set(PodInfo pod)
    {
        if (pod.IsTerminal || pod.NodeName.Length == 0)
        {
            _cache.RemovePod(pod.Uid);
        }
        else
        {
            _cache.SetPod(pod);
        }
    }

    private void Back(int to)
    {
        while (_undo.Count > to)
        {
            _undo.Pop()();
        }
    }

    /// <summary>The scope of a trial. Disposing of it undoes the trial's changes.</summary>
    public readonly struct Trial(PlacementTrial owner, int from) : IDisposable
    {
        /// <inheritdoc/>
        public void Dispose() => owner.Back(from);
    }
}
