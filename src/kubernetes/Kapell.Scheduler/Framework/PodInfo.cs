using System.Text.Json;
using Kapell.Core.Pods;
using Kapell.Core.Nodes;
using Kapell.Machinery;

namespace Kapell.Scheduler.Framework;

/// <summary>The scheduling-relevant fields of a pod, parsed once. Immutable.</summary>
public sealed class PodInfo
{
    /// <summary>The requests that scoring assumes for containers without any, so that such pods are spread too.</summary>
    /// <remarks>Kubernetes: pkg/scheduler/util/pod_resources.go</remarks>
    private static readonly Dictionary<string, Quantity> Least = new(StringComparer.Ordinal) { ["cpu"] = Quantity.Parse("100m"),
        ["memory"] = Quantity.Parse("200Mi") };

    private string? _kind;

    /// <summary>Parses the scheduling-relevant fields of a pod.</summary>
    public PodInfo(KubeObject pod)
    {
        Object = pod;
        JsonElement spec = pod.Spec;
        NodeName = spec.Text("nodeName");
        SchedulerName = spec.Text("schedulerName");
        Priority = spec.Long("priority");
        IsGated = spec.Items("schedulingGates").Any();
        Tolerations = [.. spec.Items("tolerations").Select(Toleration.From)];
        NodeSelector = spec.TextMap("nodeSelector");
        JsonElement affinity = spec.Get("affinity", "nodeAffinity");
        JsonElement required = affinity.Get("requiredDuringSchedulingIgnoredDuringExecution");
        RequiredNodeTerms = required.ValueKind == JsonValueKind.Object
            ? [.. required.Items("nodeSelectorTerms").Select(NodeSelectorTerm.From)] : null;
        NamedNodes = RequiredNodeTerms?.All(static t => t.Names is not null) == true
            ? [.. RequiredNodeTerms.SelectMany(static t => t.Names!).Distinct()] : null;
        PreferredNodeTerms =
        [
            .. affinity.Items("preferredDuringSchedulingIgnoredDuringExecution")
                .Select(p => (p.Long("weight"), NodeSelectorTerm.From(p.Get("preference")))),
        ];
        Affinity = PodAffinity.Of(pod);
        SpreadConstraints = SpreadConstraint.Of(pod);
        Requests = ComputeResources.From(PodAmounts.OnNode(pod));
        NonZeroRequests = ComputeResources.From(PodAmounts.OnNode(pod, Least));
        Claims = spec.Items("volumes").Count(static v => v.Has("persistentVolumeClaim") || v.Has("ephemeral"));
        HostPorts = [.. HostPort.Of(spec)];
        Group = GroupOf(pod);
    }

    /// <summary>The Pod object.</summary>
    public KubeObject Object { get; }

    /// <summary>The pod's namespace and name.</summary>
    public ObjectKey Key => Object.Key;

    /// <summary>The pod's UID.</summary>
    public string Uid => Object.Uid;

    /// <summary>The node that the pod is bound to or assumed on; empty if it has none.</summary>
    public string NodeName { get; }

    /// <summary>The pod's spec.schedulerName, which selects the profile.</summary>
    public string SchedulerName { get; }

    /// <summary>The number of the pod's volumes that are backed by PersistentVolumeClaims, including ephemeral ones.</summary>
    public int Claims { get; }

    /// <summary>The node that preemption nominated for the pod (status.nominatedNodeName); empty if none.</summary>
    public string NominatedNode => Object.Status.Text("nominatedNodeName");

    /// <summary>A grouping key that is equal for pods with the same labels, inter-pod affinity and deletion state.</summary>
    public string KindText =>
        _kind ??= Raw(Object.Metadata.Get("labels")) + (ReferenceEquals(Affinity, PodAffinity.None) ? "" : Raw(Object.Spec.Get("affinity")))
            + (Object.IsDeleting ? "-" : "");

    /// <summary>The pod's spec.priority; 0 if it is not set.</summary>
    public long Priority { get; }

    /// <summary>True if the pod has scheduling gates (KEP-3521).</summary>
    public bool IsGated { get; }

    /// <summary>True if the pod's phase is Succeeded or Failed.</summary>
    public bool IsTerminal => Object.Status.Text("phase") is "Succeeded" or "Failed";

    /// <summary>The pod's tolerations.</summary>
    public IReadOnlyList<Toleration> Tolerations { get; }

    /// <summary>The labels that spec.nodeSelector requires of a node.</summary>
    public IReadOnlyDictionary<string, string> NodeSelector { get; }

    /// <summary>The terms of the required node affinity; null if the pod has none. An empty list matches no node.</summary>
    public IReadOnlyList<NodeSelectorTerm>? RequiredNodeTerms { get; }

    /// <summary>The terms of the preferred node affinity, with their weights.</summary>
    public IReadOnlyList<(long Weight, NodeSelectorTerm Term)> PreferredNodeTerms { get; }

    /// <summary>The node names that the required node affinity allows, as for DaemonSet pods; null if it does not select by name.</summary>
    public IReadOnlyCollection<string>? NamedNodes { get; }

    /// <summary>The pod's inter-pod affinity and anti-affinity.</summary>
    public PodAffinity Affinity { get; }

    /// <summary>The pod's own topology spread constraints.</summary>
    public IReadOnlyList<SpreadConstraint> SpreadConstraints { get; }

    /// <summary>The pod's effective requests, including init containers, overhead and a resize in progress.</summary>
    public ComputeResources Requests { get; }

    /// <summary>The pod's requests, with defaults for containers that request no CPU or memory. Used for scoring.</summary>
    public ComputeResources NonZeroRequests { get; }

    /// <summary>The host ports that the pod needs.</summary>
    public IReadOnlyList<HostPort> HostPorts { get; }

    /// <summary>The key of the PodGroup that the pod belongs to; null if it has none.</summary>
    internal ObjectKey? Group { get; }

    private PodInfo(PodInfo other, string node)
    {
        (Object, NodeName, SchedulerName, Priority, IsGated) = (other.Object, node, other.SchedulerName, other.Priority, other.IsGated);
        (Tolerations, NodeSelector, RequiredNodeTerms, PreferredNodeTerms) = (other.Tolerations, other.NodeSelector,
            other.RequiredNodeTerms, other.PreferredNodeTerms);
        (Affinity, SpreadConstraints, Requests, NonZeroRequests, HostPorts) = (other.Affinity, other.SpreadConstraints, other.Requests,
            other.NonZeroRequests, other.HostPorts);
        (NamedNodes, Claims, Group, _kind) = (other.NamedNodes, other.Claims, other.Group, other._kind);
    }

    /// <summary>Returns a copy of this pod that is assigned to the given node.</summary>
    public PodInfo On(string node) => new(this, node);

    internal static ObjectKey? GroupOf(KubeObject pod) =>
        pod.Spec.Get("schedulingGroup").Text("podGroupName") is { Length: > 0 } name ? new ObjectKey(pod.Namespace, name) : null;

    private static string Raw(JsonElement part) => part.ValueKind == JsonValueKind.Object ? part.GetRawText() : "";
}
