using System.Runtime.InteropServices;
using Kapell.Machinery;

namespace Kapell.Scheduler.Framework;

/// <summary>
/// An index that groups scheduled pods by namespace, labels and affinity. There are few groups, so the cost of counting the pods that a
/// rule selects does not grow with the cluster. Not thread-safe.
/// </summary>
public sealed class PodKinds
{
    private readonly Dictionary<string, Dictionary<string, PodKind>> _namespaces = new(StringComparer.Ordinal);
    private readonly HashSet<PodKind> _affine = [];
    private readonly Dictionary<(string Namespace, string Key, string Value), HashSet<PodKind>> _byLabel = [];

    /// <summary>The topology generation, which is incremented when a node is added, removed or relabeled.</summary>
    public long Places { get; private set; }

    /// <summary>The groups of all namespaces.</summary>
    public IEnumerable<PodKind> All => _namespaces.Values.SelectMany(static k => k.Values);

    /// <summary>The groups whose pods have inter-pod affinity or anti-affinity.</summary>
    public IReadOnlyCollection<PodKind> WithAffinity => _affine;

    /// <summary>Counts a pod on a node, and creates the pod's group if needed.</summary>
    public void Add(PodInfo pod, NodeInfo node)
    {
        if (!_namespaces.TryGetValue(pod.Object.Namespace, out Dictionary<string, PodKind>? kinds))
        {
            _namespaces.Add(pod.Object.Namespace, kinds = new(StringComparer.Ordinal));
        }

        if (!kinds.TryGetValue(pod.KindText, out PodKind? kind))
        {
            kinds.Add(pod.KindText, kind = new PodKind(this, pod));
            foreach ((string key, string value) in kind.Labels)
            {
                (CollectionsMarshal.GetValueRefOrAddDefault(_byLabel, (kind.Namespace, key, value), out _) ??= []).Add(kind);
            }

            if (!ReferenceEquals(pod.Affinity, PodAffinity.None))
            {
                _affine.Add(kind);
            }
        }

        kind.Add(node, 1);
    }

    /// <summary>Stops counting a pod on a node, and drops the pod's group if it becomes empty.</summary>
    public void Remove(PodInfo pod, NodeInfo node)
    {
        if (_namespaces.TryGetValue(pod.Object.Namespace, out Dictionary<string, PodKind>? kinds)
            && kinds.TryGetValue(pod.KindText, out PodKind? kind))
        {
            kind.Add(node, -1);
            if (kind.Nodes.Count == 0)
            {
                _affine.Remove(kind);
                foreach ((string key, string value) in kind.Labels)
                {
                    HashSet<PodKind> same = _byLabel[(kind.Namespace, key, value)];
                    _ = same.Remove(kind) && same.Count == 0 && _byLabel.Remove((kind.Namespace, key, value));
                }

                if (kinds.Remove(pod.KindText) && kinds.Count == 0)
                {
                    _namespaces.Remove(pod.Object.Namespace);
                }
            }
        }
    }

    /// <summary>Invalidates the cached counts per topology domain after a node was added, removed or relabeled.</summary>
    public void PlacesChanged() => Places++;

    /// <summary>
    /// Returns the groups in a namespace that match the selector, without terminating pods, which topology spread ignores.
    /// </summary>
    public IEnumerable<PodKind> Matching(string ns, LabelSelector selector)
    {
        IReadOnlyCollection<PodKind>? fewest = _namespaces.GetValueOrDefault(ns)?.Values;
        foreach (LabelRequirement equal in selector.Requirements.Where(static r => r is { Operator: LabelOperator.Equal, Values: [_] }))
        {
            HashSet<PodKind>? having = _byLabel.GetValueOrDefault((ns, equal.Key, equal.Values[0]));
            fewest = having is null || having.Count < fewest?.Count ? having : fewest;
        }

        return fewest?.Where(k => !k.IsLeaving && selector.Matches(k.Labels)) ?? [];
    }
}
