using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Scheduler.Framework;

/// <summary>One inter-pod affinity or anti-affinity term: the pods that it selects and its topology key.</summary>
public sealed class PodAffinityTerm
{
    private static readonly IReadOnlyDictionary<string, string> NoLabels = new Dictionary<string, string>();
    private readonly LabelSelector _pods;
    private readonly LabelSelector? _namespaceLabels;
    private readonly HashSet<string> _namespaces;

    private PodAffinityTerm(JsonElement term, KubeObject owner, long weight)
    {
        Weight = weight;
        TopologyKey = term.Text("topologyKey");
        _pods = PodSelectors.With(term, owner);
        _namespaceLabels = term.Has("namespaceSelector") ? PodSelectors.Read(term.Get("namespaceSelector")) : null;
        _namespaces = [.. term.Items("namespaces").Select(static n => n.GetString() ?? "")];
        if (_namespaces.Count == 0 && _namespaceLabels is null)
        {
            _namespaces.Add(owner.Namespace);
        }
    }

    /// <summary>The node label that defines the topology domain: pods are co-located if their nodes have the same value.</summary>
    public string TopologyKey { get; }

    /// <summary>The weight of a preferred term; 0 for a required term.</summary>
    public long Weight { get; }

    /// <summary>Reads the pod's required terms of one kind.</summary>
    /// <param name="kind"><c>podAffinity</c> or <c>podAntiAffinity</c>.</param>
    public static IReadOnlyList<PodAffinityTerm> Required(KubeObject pod, string kind) =>
        [.. pod.Spec.Get("affinity", kind).Items("requiredDuringSchedulingIgnoredDuringExecution")
            .Select(t => new PodAffinityTerm(t, pod, 0))];

    /// <summary>Reads the pod's preferred terms of one kind, <c>podAffinity</c> or <c>podAntiAffinity</c>.</summary>
    public static IReadOnlyList<PodAffinityTerm> Preferred(KubeObject pod, string kind) =>
        [.. pod.Spec.Get("affinity", kind).Items("preferredDuringSchedulingIgnoredDuringExecution")
            .Select(t => new PodAffinityTerm(t.Get("podAffinityTerm"), pod, t.Long("weight")))];

    /// <summary>True if the term selects a pod with this namespace and these labels.</summary>
    /// <param name="ns">The other pod's namespace.</param>
    /// <param name="labels">The other pod's labels.</param>
    /// <param name="namespaceLabels">Returns the labels of a namespace, or null if it is unknown.</param>
    public bool Matches(string ns, IReadOnlyDictionary<string, string> labels,
        Func<string, IReadOnlyDictionary<string, string>?> namespaceLabels) =>
        (_namespaces.Contains(ns) || _namespaceLabels?.Matches(namespaceLabels(ns) ?? NoLabels) == true) && _pods.Matches(labels);
}
