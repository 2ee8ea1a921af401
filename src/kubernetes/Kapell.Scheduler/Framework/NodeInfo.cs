using System.Text.Json;
using Kapell.Core.Pods;
using Kapell.Core.Nodes;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.Scheduler.Framework;

/// <summary>
/// A node with its pods and their total requests. The cache updates it and plugins only read it; it is not thread-safe. Pods may arrive
/// before their node does: then <see cref="Node"/> is null and nothing is scheduled to it.
/// </summary>
public sealed class NodeInfo(string name)
{
    private static readonly string?[] RecentTexts = new string?[1024]; // by hash; a collision replaces the entry
    private readonly Dictionary<string, PodInfo> _pods = new(StringComparer.Ordinal);
    private readonly List<HostPort> _ports = [];
    private readonly HashSet<PodInfo> _affine = [];
    private readonly int _hash = StringComparer.Ordinal.GetHashCode(name);
    private (string? Key, string? Value) _newerPlace, _olderPlace; // most scores read two: the host and the zone
    private NodeRoom _room;

    /// <summary>The node's name.</summary>
    public string Name { get; } = name;

    /// <summary>The Node object; null if it is not known yet or was deleted.</summary>
    public KubeObject? Node { get; private set; }

    /// <summary>The node's status.allocatable.</summary>
    public ComputeResources Allocatable { get; private set; } = ComputeResources.None;

    /// <summary>The node's taints.</summary>
    public IReadOnlyList<Taint> Taints { get; private set; } = [];

    /// <summary>True if the node is cordoned (spec.unschedulable).</summary>
    public bool Unschedulable { get; private set; }

    /// <summary>The sum of the requests of the node's pods.</summary>
    public ComputeResources Requested { get; private set; } = ComputeResources.None;

    /// <summary>The sum of the pods' requests, with defaults for containers that request no CPU or memory. Used for scoring.</summary>
    public ComputeResources NonZeroRequested { get; private set; } = ComputeResources.None;

    /// <summary>The allocatable and requested amounts in a flat struct, for fast filtering and scoring.</summary>
    public ref readonly NodeRoom Room => ref _room;

    /// <summary>The host ports that the node's pods use.</summary>
    public IReadOnlyList<HostPort> UsedPorts => _ports;

    /// <summary>The pods on the node, including assumed ones.</summary>
    public IReadOnlyCollection<PodInfo> Pods => _pods.Values;

    /// <summary>The pods with inter-pod affinity or anti-affinity. Kept separately because every scheduling cycle reads them.</summary>
    public IReadOnlyCollection<PodInfo> PodsWithAffinity => _affine;

    /// <summary>Returns a copy on which pods can be added and removed for a simulation.</summary>
    public NodeInfo Copy()
    {
        NodeInfo copy = new(Name)
        {
            Node = Node, Allocatable = Allocatable, Taints = Taints, Unschedulable = Unschedulable, Requested = Requested,
            NonZeroRequested = NonZeroRequested, _room = _room,
        };
        foreach ((string uid, PodInfo pod) in _pods)
        {
            copy._pods.Add(uid, pod);
        }

        copy._ports.AddRange(_ports);
        copy._affine.UnionWith(_affine);
        return copy;
    }

    /// <summary>Returns the node's topology domain for a label, such as its zone; null if the node lacks the label.</summary>
    public string? Place(string label)
    {
        if (_newerPlace.Key != label && _olderPlace.Key != label)
        {
            (_olderPlace, _newerPlace) = (_newerPlace, (Shared(label)!, Shared(Node?.Labels.GetValueOrDefault(label))));
        }

        return _newerPlace.Key == label ? _newerPlace.Value : _olderPlace.Value;
    }

    /// <inheritdoc/>
    public override int GetHashCode() => _hash;

    /// <summary>Updates the node object and the values derived from it.</summary>
    /// <param name="node">The node; null if it was deleted.</param>
    /// <param name="taints">Converts spec.taints to a list, returning the same instance for equal taints.</param>
    public void SetNode(KubeObject? node, Func<JsonElement, IReadOnlyList<Taint>>? taints = null)
    {
        KubeObject? before = Node;
        Node = node;
        (_newerPlace, _olderPlace) = (default, default);
        if (node is null)
        {
            (Allocatable, Taints, Unschedulable) = (ComputeResources.None, [], false);
            CountRoom();
            return;
        }

        if (before is null || !RawJson.Same(before.Status.Get("allocatable"), node.Status.Get("allocatable")))
        {
            Allocatable = ComputeResources.From(node.Status.Get("allocatable"));
        }

        if (before is null || !RawJson.Same(before.Spec, node.Spec))
        {
            Taints = taints is null ? [.. node.Spec.Items("taints").Select(Taint.From)] : taints(node.Spec.Get("taints"));
            Unschedulable = node.Spec.Bool("unschedulable");
        }

        CountRoom();
    }

    /// <summary>Adds a pod with its requests and host ports. The pod must not be on the node yet.</summary>
    public void Add(PodInfo pod)
    {
        Check.That(_pods.TryAdd(pod.Uid, pod));
        Requested = Requested.Plus(pod.Requests);
        NonZeroRequested = NonZeroRequested.Plus(pod.NonZeroRequests);
        _ports.AddRange(pod.HostPorts);
        if (!ReferenceEquals(pod.Affinity, PodAffinity.None))
        {
            _affine.Add(pod);
        }

        CountRoom();
    }

    /// <summary>Removes a pod with its requests and host ports. The pod must be on the node.</summary>
    public void Remove(string uid)
    {
        Check.That(_pods.Remove(uid, out PodInfo? pod));
        Requested = Requested.IsOverfull ? Sum(p => p.Requests) : Subtract(Requested, pod.Requests);
        NonZeroRequested = NonZeroRequested.IsOverfull ? Sum(p => p.NonZeroRequests) : Subtract(NonZeroRequested, pod.NonZeroRequests);
        _affine.Remove(pod);
        if (pod.HostPorts.Count > 0)
        {
            _ports.Clear();
            _ports.AddRange(_pods.Values.SelectMany(static p => p.HostPorts));
        }

        CountRoom();
    }

    /// <summary>Returns an equal text that other nodes use too, so that scoring hundreds of them reads few places in memory.</summary>
    private static string? Shared(string? text)
    {
        ref string? slot = ref RecentTexts[(uint)(text?.GetHashCode(StringComparison.Ordinal) ?? 0) % RecentTexts.Length];
        return slot is { } known && known == text ? known : slot = text;
    }

    private void CountRoom() => _room = new NodeRoom(
        Allocatable.MilliCpu, Allocatable.Memory, Allocatable.EphemeralStorage, Allocatable.Pods, Requested.MilliCpu, Requested.Memory,
        Requested.EphemeralStorage, _pods.Count,
        NonZeroRequested.MilliCpu, NonZeroRequested.Memory);

    // Pods choose the names of extended resources. A name that stayed with a sum of zero would be copied for every later pod.
    private static ComputeResources Subtract(ComputeResources sum, ComputeResources part)
    {
        ComputeResources rest = sum.Minus(part);
        return part.Scalar.Count == 0 ? rest : rest with { Scalar = rest.Scalar.Where(static r => r.Value != 0).ToDictionary() };
    }

    private ComputeResources Sum(Func<PodInfo, ComputeResources> of) =>
        _pods.Values.Aggregate(ComputeResources.None, (sum, pod) => sum.Plus(of(pod)));
}
