using System.Text.Json;
using Kapell.Cluster.Objects;
using Kapell.Core.Nodes;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Cluster.Volumes;

/// <summary>Tells whether the successors of some pods could run on a node, by the scheduler's most usual rules.</summary>
/// <param name="all">The cluster's pods.</param>
internal sealed class NodeFit(IReadOnlyList<KubeObject> moving, IEnumerable<KubeObject> all, IReadOnlyList<KubeObject> nodes)
{
    private const string Required = "requiredDuringSchedulingIgnoredDuringExecution";

    private readonly KubeObject[] _others =
        [.. all.Where(static pod => !ClaimGroup.HasFinished(pod)).ExceptBy(moving.Select(static pod => pod.Uid), static pod => pod.Uid)];

    /// <summary>The node that is being removed, whose pods will run elsewhere.</summary>
    public string? Leaving { get; init; }

    /// <summary>True if a pod on a node must run beside one of the moving pods.</summary>
    public bool IsAwaitedOn(string node) => _others.Where(other => other.Spec.Text("nodeName") == node).Any(other =>
        other.Spec.Get("affinity", "podAffinity").Items(Required).Any(term => Selected(term, other, moving).Any()));

    /// <returns>Null if they could.</returns>
    public string? WhyNot(KubeObject node)
    {
        if (!node.IsReady())
        {
            return "it is not Ready";
        }

        if (node.Spec.Bool("unschedulable"))
        {
            return "it is cordoned";
        }

        return moving.Select(pod => WhyNot(pod, node)).FirstOrDefault(static why => why is not null) ?? Lack(node);
    }

    private static bool IsSelected(KubeObject pod, KubeObject node)
    {
        JsonElement[] terms = [.. pod.Spec.Get("affinity", "nodeAffinity").Get(Required).Items("nodeSelectorTerms")];
        return LabelSelector.FromMap(pod.Spec.TextMap("nodeSelector")).Matches(node.Labels)
            && (terms.Length == 0 || Array.Exists(terms, term => NodeSelectorTerm.From(term).Matches(node)));
    }

    private static IEnumerable<KubeObject> Selected(JsonElement term, KubeObject pod, IEnumerable<KubeObject> among)
    {
        LabelSelector selector = term.Has("labelSelector") ? LabelSelector.FromJson(term.Get("labelSelector")) : LabelSelector.Nothing;
        return among.Where(other => other.Namespace == pod.Namespace && selector.Matches(other.Labels));
    }

    private static IEnumerable<JsonElement> Shunned(KubeObject pod) => pod.Spec.Get("affinity", "podAntiAffinity").Items(Required);

    private string? WhyNot(KubeObject pod, KubeObject node)
    {
        if (!IsSelected(pod, node))
        {
            return $"the pod {pod.Name} selects other nodes";
        }

        Toleration[] tolerations = [.. pod.Spec.Items("tolerations").Select(Toleration.From)];
        foreach (Taint taint in node.Spec.Items("taints").Select(Taint.From).Where(static taint => taint.Effect != "PreferNoSchedule"))
        {
            if (!Array.Exists(tolerations, toleration => toleration.Tolerates(taint)))
            {
                return $"the pod {pod.Name} does not tolerate its taint {taint.Key}";
            }
        }

        foreach (JsonElement term in pod.Spec.Get("affinity", "podAffinity").Items(Required))
        {
            // A companion that has no living node may follow later.
            IEnumerable<KubeObject> settled =
                _others.Where(other => nodes.Any(n => n.Name == other.Spec.Text("nodeName") && n.Name != Leaving && n.IsReady()));
            if (Selected(term, pod, settled).FirstOrDefault() is { } companion && !Selected(term, pod, moving).Any()
                && !Near(term, pod, node).Any())
            {
                return $"the pod {pod.Name} must run beside {companion.Name}, so move that first";
            }
        }

        if (pod.Spec.Items("topologySpreadConstraints").Any(constraint => IsTooSkewed(constraint, pod, node)))
        {
            return $"the pod {pod.Name} would break its topology spread constraint";
        }

        IEnumerable<KubeObject> shunning = _others.Where(other => Shunned(other).Any(term =>
            Selected(term, other, [pod]).Any() && NodesNear(term, node).Contains(other.Spec.Text("nodeName"))));
        return Shunned(pod).SelectMany(term => Near(term, pod, node)).Concat(shunning)
            .Select(other => $"the pod {pod.Name} must not run beside {other.Name}").FirstOrDefault();
    }

    /// <summary>Compares the node with the others that stay, and that the pod selects.</summary>
    private bool IsTooSkewed(JsonElement constraint, KubeObject pod, KubeObject node)
    {
        int CountNear(KubeObject place) => Near(constraint, pod, place).Count(static other => !other.IsDeleting);
        IEnumerable<KubeObject> choices = nodes.Where(other => other.Name != Leaving && other.IsReady()
            && other.Labels.ContainsKey(constraint.Text("topologyKey")) && IsSelected(pod, other));
        int skew = CountNear(node) + Selected(constraint, pod, [pod]).Count() - choices.Append(node).Min(CountNear);
        return constraint.Text("whenUnsatisfiable") == "DoNotSchedule" && skew > constraint.Long("maxSkew");
    }

    private IEnumerable<KubeObject> Near(JsonElement term, KubeObject pod, KubeObject node)
    {
        HashSet<string> near = NodesNear(term, node);
        return Selected(term, pod, _others.Where(other => near.Contains(other.Spec.Text("nodeName"))));
    }

    private HashSet<string> NodesNear(JsonElement term, KubeObject node)
    {
        string key = term.Text("topologyKey");
        string? domain = node.Labels.GetValueOrDefault(key);
        return [.. nodes.Where(n => domain is not null && n.Labels.GetValueOrDefault(key) == domain).Select(static n => n.Name)];
    }

    private string? Lack(KubeObject node)
    {
        KubeObject[] placed = [.. moving.Where(static pod => !pod.IsDeleting)];
        KubeObject[] present = [.. _others.Where(pod => pod.Spec.Text("nodeName") == node.Name)];
        HostPort[] taken = [.. present.SelectMany(static pod => HostPort.Of(pod.Spec))];
        if (placed.SelectMany(static pod => HostPort.Of(pod.Spec)).Where(p => taken.Any(p.ConflictsWith)).ToArray() is [var port, ..])
        {
            return $"its host port {port.Port} is taken";
        }

        Dictionary<string, Quantity> allocatable = PodAmounts.Read(node.Status.Get("allocatable"));
        foreach (string resource in placed.SelectMany(static pod => PodAmounts.OnNode(pod).Keys).Distinct())
        {
            long Millis(IReadOnlyDictionary<string, Quantity> amounts) => amounts.GetValueOrDefault(resource).MilliValue;
            if (placed.Concat(present).Sum(pod => Millis(PodAmounts.OnNode(pod))) > Millis(allocatable))
            {
                return $"it has too little {resource} left for {string.Join(", ", placed.Take(3).Select(static pod => pod.Name))}";
            }
        }

        return null;
    }
}
