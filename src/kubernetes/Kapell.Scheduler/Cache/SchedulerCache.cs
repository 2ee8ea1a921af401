using Kapell.Machinery;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler.Cache;

/// <summary>
/// The scheduler's view of nodes and their pods. Besides pods from the watch it holds assumed pods, which were just scheduled and are not
/// confirmed yet, so that their resources are not given out twice. Not thread-safe.
/// </summary>
public sealed class SchedulerCache
{
    private readonly Dictionary<string, NodeInfo> _nodes = new(StringComparer.Ordinal);
    private readonly TaintLists _taints = new();
    private NodeCollection? _all;
    private readonly Dictionary<string, (PodInfo Pod, bool Assumed)> _pods = new(StringComparer.Ordinal);

    /// <summary>The scheduled pods, grouped by namespace, labels and affinity.</summary>
    public PodKinds Kinds { get; } = new();

    /// <summary>The index of the container images on each node.</summary>
    public NodeImages Images { get; } = new();

    /// <summary>All nodes. The same instance is returned until a node is added, removed or relabeled.</summary>
    public NodeCollection Nodes => _all ??= new NodeCollection([.. _nodes.Values], Node);

    /// <summary>Returns the entry of a node, or null. An entry also exists for an unknown node that pods refer to.</summary>
    public NodeInfo? Node(string name) => _nodes.GetValueOrDefault(name);

    /// <summary>Adds or updates a node.</summary>
    public void SetNode(KubeObject node)
    {
        NodeInfo info = NodeFor(node.Name);
        Images.Set(node.Name, info.Node, node);
        bool isMoved = info.Node is null || !RawJson.Same(info.Node.Metadata.Get("labels"), node.Metadata.Get("labels"));
        info.SetNode(node, _taints.Of);
        if (isMoved)
        {
            PlacesChanged();
        }
    }

    /// <summary>Removes a node. Its entry stays until its pods have been removed too.</summary>
    public void RemoveNode(string name)
    {
        if (_nodes.TryGetValue(name, out NodeInfo? info))
        {
            Images.Set(name, info.Node, null);
            info.SetNode(null);
            PlacesChanged();
            Tidy(info);
        }
    }

    /// <summary>Adds or updates a scheduled, non-terminal pod that the watch reported. This confirms an assumed pod.</summary>
    public void SetPod(PodInfo pod)
    {
        RemovePod(pod.Uid);
        Put(pod);
        _pods[pod.Uid] = (pod, false);
    }

    /// <summary>Removes a scheduled or assumed pod, if it is in the cache.</summary>
    public void RemovePod(string uid)
    {
        if (_pods.Remove(uid, out (PodInfo Pod, bool Assumed) known))
        {
            NodeInfo info = _nodes[known.Pod.NodeName];
            info.Remove(uid);
            Kinds.Remove(known.Pod, info);
            Tidy(info);
        }
    }

    /// <summary>True if the pod with this UID is scheduled or assumed.</summary>
    public bool Contains(string uid) => _pods.ContainsKey(uid);

    /// <summary>True if the pod is assumed and the watch has not confirmed it yet.</summary>
    internal bool IsAssumed(string uid) => _pods.GetValueOrDefault(uid).Assumed;

    /// <summary>Returns the scheduled or assumed pod with this UID, or null.</summary>
    public PodInfo? Find(string uid) => _pods.TryGetValue(uid, out (PodInfo Pod, bool Assumed) known) ? known.Pod : null;

    /// <summary>Accounts for a pod on its node before the API server has confirmed the binding.</summary>
    /// <param name="placed">The pod with its nodeName filled in.</param>
    public void Assume(PodInfo placed)
    {
        Put(placed);
        _pods.Add(placed.Uid, (placed, true));
    }

    /// <summary>Removes an assumed pod, unless the watch has confirmed it in the meantime.</summary>
    public void Forget(string uid)
    {
        if (_pods.TryGetValue(uid, out (PodInfo Pod, bool Assumed) known) && known.Assumed)
        {
            RemovePod(uid);
        }
    }

    private void Put(PodInfo pod)
    {
        NodeInfo node = NodeFor(pod.NodeName);
        node.Add(pod);
        Kinds.Add(pod, node);
    }

    private void PlacesChanged()
    {
        _all = null;
        Kinds.PlacesChanged();
    }

    private NodeInfo NodeFor(string name)
    {
        if (!_nodes.TryGetValue(name, out NodeInfo? info))
        {
            _nodes.Add(name, info = new NodeInfo(name));
            _all = null;
        }

        return info;
    }

    private void Tidy(NodeInfo info)
    {
        if (info.Node is null && info.Pods.Count == 0)
        {
            _nodes.Remove(info.Name);
            _all = null;
        }
    }
}
