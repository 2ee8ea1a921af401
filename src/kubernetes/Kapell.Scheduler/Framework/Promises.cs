namespace Kapell.Scheduler.Framework;

/// <summary>
/// The nominated pods: those waiting for preemption victims to leave a node. Pods of equal or lower priority cannot use the freed
/// resources. Not thread-safe.
/// </summary>
/// <remarks>Corresponds to the nominator of kube-scheduler.</remarks>
public sealed class Promises
{
    private readonly Dictionary<string, PodInfo> _byPod = new(StringComparer.Ordinal);
    private readonly Dictionary<string, List<PodInfo>> _byNode = new(StringComparer.Ordinal);

    /// <summary>True if no pod is nominated.</summary>
    public bool IsEmpty => _byPod.Count == 0;

    /// <summary>Records or replaces a pod's nomination.</summary>
    /// <param name="pod">The pod, with the nominated node as its node name.</param>
    public void Set(PodInfo pod)
    {
        Remove(pod.Uid);
        _byPod.Add(pod.Uid, pod);
        if (!_byNode.TryGetValue(pod.NodeName, out List<PodInfo>? pods))
        {
            _byNode.Add(pod.NodeName, pods = []);
        }

        pods.Add(pod);
    }

    /// <summary>Removes a pod's nomination.</summary>
    /// <returns>The pod, assigned to its nominated node; null if it had no nomination.</returns>
    public PodInfo? Remove(string uid)
    {
        if (!_byPod.Remove(uid, out PodInfo? pod))
        {
            return null;
        }

        List<PodInfo> pods = _byNode[pod.NodeName];
        pods.Remove(pod);
        if (pods.Count == 0)
        {
            _byNode.Remove(pod.NodeName);
        }

        return pod;
    }

    /// <summary>Returns the pods that are nominated for a node.</summary>
    public IReadOnlyList<PodInfo> On(string node) => _byNode.TryGetValue(node, out List<PodInfo>? pods) ? pods : [];
}
