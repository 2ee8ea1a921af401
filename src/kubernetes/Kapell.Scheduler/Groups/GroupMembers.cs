using Kapell.Machinery;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler.Groups;

/// <summary>The non-terminal pods of each PodGroup as the watch last reported them, pending and bound. Not thread-safe.</summary>
internal sealed class GroupMembers
{
    private readonly Dictionary<ObjectKey, Dictionary<string, PodInfo>> _groups = [];

    public IReadOnlyCollection<PodInfo> Of(ObjectKey group) =>
        _groups.TryGetValue(group, out Dictionary<string, PodInfo>? pods) ? pods.Values : [];

    public void Set(ObjectKey group, PodInfo pod)
    {
        if (!_groups.TryGetValue(group, out Dictionary<string, PodInfo>? pods))
        {
            _groups.Add(group, pods = new Dictionary<string, PodInfo>(StringComparer.Ordinal));
        }

        pods[pod.Uid] = pod;
    }

    public void Remove(ObjectKey group, string uid)
    {
        if (_groups.TryGetValue(group, out Dictionary<string, PodInfo>? pods) && pods.Remove(uid) && pods.Count == 0)
        {
            _groups.Remove(group);
        }
    }
}
