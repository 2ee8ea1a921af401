using System.Collections.Immutable;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.ApiServer.Authorization;

/// <summary>The objects that each node's pods reference, kept up to date by a watch on pods.</summary>
/// <remarks>Kubernetes: plugin/pkg/auth/authorizer/node/graph.go</remarks>
internal sealed class NodeGraph
{
    private readonly Lock _writing = new();
    private volatile State _state = new(
        ImmutableDictionary.Create<string, ImmutableDictionary<ObjectKey, HashSet<PodReference>>>(StringComparer.Ordinal),
        ImmutableDictionary<ObjectKey, string>.Empty);

    public void Set(KubeObject pod)
    {
        lock (_writing)
        {
            string node = pod.Spec.Text("nodeName");
            State state = _state;
            bool known = state.NodeOf.TryGetValue(pod.Key, out string? before);
            if (known && before != node)
            {
                state = state.Without(pod.Key);
            }

            // A finished pod's references stay until the pod is deleted, because the kubelet still cleans up after it.
            // Kubernetes: plugin/pkg/auth/authorizer/node/graph_populator.go
            _state = node.Length == 0 ? state.Without(pod.Key) : state.With(node, pod.Key, MirrorPods.Is(pod) ? [] : PodReferences.Of(pod));
        }
    }

    public void Remove(ObjectKey pod)
    {
        lock (_writing)
        {
            _state = _state.Without(pod);
        }
    }

    /// <param name="kind">secrets, configmaps, persistentvolumeclaims, serviceaccounts, resourceclaims.</param>
    public bool Refers(string node, string kind, string space, string name)
    {
        PodReference wanted = new(kind, name);
        return _state.Nodes.TryGetValue(node, out ImmutableDictionary<ObjectKey, HashSet<PodReference>>? pods)
            && pods.Any(p => p.Key.Namespace == space && p.Value.Contains(wanted));
    }

    public bool RunsPod(string node, ObjectKey pod) => _state.NodeOf.GetValueOrDefault(pod) == node;

    private sealed record State(
        ImmutableDictionary<string, ImmutableDictionary<ObjectKey, HashSet<PodReference>>> Nodes,
        ImmutableDictionary<ObjectKey, string> NodeOf)
    {
        public State With(string node, ObjectKey pod, HashSet<PodReference> references)
        {
            ImmutableDictionary<ObjectKey, HashSet<PodReference>> pods =
                Nodes.GetValueOrDefault(node, ImmutableDictionary<ObjectKey, HashSet<PodReference>>.Empty);
            return new State(Nodes.SetItem(node, pods.SetItem(pod, references)), NodeOf.SetItem(pod, node));
        }

        public State Without(ObjectKey pod)
        {
            if (!NodeOf.TryGetValue(pod, out string? node))
            {
                return this;
            }

            ImmutableDictionary<ObjectKey, HashSet<PodReference>> pods = Nodes[node].Remove(pod);
            return new State(pods.IsEmpty ? Nodes.Remove(node) : Nodes.SetItem(node, pods), NodeOf.Remove(pod));
        }
    }
}
