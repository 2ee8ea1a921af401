using System.Runtime.InteropServices;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.ApiServer.Authorization;

/// <summary>The objects that each node's pods reference, kept up to date by a watch on pods.</summary>
/// <remarks>Kubernetes: plugin/pkg/auth/authorizer/node/graph.go</remarks>
internal sealed class NodeGraph
{
    private readonly Lock _gate = new(); // guards both dictionaries
    private readonly Dictionary<ObjectKey, BoundPod> _pods = [];
    private readonly Dictionary<string, HashSet<BoundPod>> _nodes = new(StringComparer.Ordinal);

    // A finished pod's references stay until the pod is deleted, because the kubelet still cleans up after it.
    // Kubernetes: plugin/pkg/auth/authorizer/node/graph_populator.go
    public void Set(KubeObject pod)
    {
        BoundPod bound = new(pod);
        lock (_gate)
        {
            Remove(pod.Key);
            if (bound.Node.Length > 0)
            {
                _pods[pod.Key] = bound;
                (CollectionsMarshal.GetValueRefOrAddDefault(_nodes, bound.Node, out _) ??= []).Add(bound);
            }
        }
    }

    public void Remove(ObjectKey pod)
    {
        lock (_gate)
        {
            if (_pods.Remove(pod, out BoundPod? gone) && _nodes[gone.Node].Remove(gone) && _nodes[gone.Node].Count == 0)
            {
                _nodes.Remove(gone.Node);
            }
        }
    }

    /// <param name="kind">secrets, configmaps, persistentvolumeclaims, serviceaccounts, resourceclaims.</param>
    public bool Refers(string node, string kind, string space, string name)
    {
        BoundPod[] pods;
        lock (_gate)
        {
            pods = [.. _nodes.GetValueOrDefault(node) ?? []];
        }

        return pods.Any(p => p.Refers(space, new PodReference(kind, name)));
    }

    public bool RunsPod(string node, ObjectKey pod)
    {
        lock (_gate)
        {
            return _pods.GetValueOrDefault(pod)?.Node == node;
        }
    }

    /// <summary>A pod whose references are read when its node first asks, from a copy that is not kept.</summary>
    private sealed class BoundPod(KubeObject pod)
    {
        private PodReference[]? _references;

        public string Node { get; } = pod.RawText("spec"u8, "nodeName"u8);

        public bool Refers(string space, PodReference wanted) =>
            pod.Namespace == space && (_references ??= ReferencesOf(new KubeObject(pod.Utf8))).Contains(wanted);

        private static PodReference[] ReferencesOf(KubeObject copy) => MirrorPods.Is(copy) ? [] : [.. PodReferences.Of(copy)];
    }
}
