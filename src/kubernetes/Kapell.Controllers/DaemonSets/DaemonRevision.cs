using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Controllers.DaemonSets;

/// <summary>The current template of a DaemonSet, as the labels of its pods name it.</summary>
/// <remarks>Kubernetes: pkg/controller/daemon/util IsPodUpdated</remarks>
internal sealed record DaemonRevision(string Hash)
{
    public const string GenerationLabel = "pod-template-generation";

    /// <summary>The template generation, which the API server counts.</summary>
    public string? Generation { get; private init; }

    private HashSet<string> HashesOfOtherGenerations { get; init; } = [];

    public static DaemonRevision Of(KubeObject set, RevisionState revisions) => new(HashOf(revisions.Update))
    {
        Generation = GenerationOf(set),
        HashesOfOtherGenerations = [.. revisions.All.Where(r => GenerationOf(r) != GenerationOf(set)).Select(HashOf)],
    };

    public static string HashOf(KubeObject revision) => RevisionHistory.HashOf(revision, DaemonPods.HashLabel);

    /// <summary>
    /// True if the pod has the current hash or template generation. Earlier releases labelled pods with metadata.generation, which a later
    /// template can reach, so the label does not count if the pod's revision contradicts it.
    /// </summary>
    public bool IsCurrent(KubeObject pod)
    {
        string hash = pod.Labels.GetValueOrDefault(DaemonPods.HashLabel, "");
        bool hasGeneration = Generation is not null && pod.Labels.GetValueOrDefault(GenerationLabel) == Generation;
        return hash == Hash || (hasGeneration && !HashesOfOtherGenerations.Contains(hash));
    }

    private static string? GenerationOf(KubeObject o) => o.Annotations.GetValueOrDefault("deprecated.daemonset.template.generation");
}
