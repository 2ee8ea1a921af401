using Kapell.Machinery;

namespace Kapell.Scheduler.Framework;

/// <summary>A pod's inter-pod affinity and anti-affinity terms.</summary>
public sealed record PodAffinity(
    IReadOnlyList<PodAffinityTerm> Required, IReadOnlyList<PodAffinityTerm> RequiredAnti, IReadOnlyList<PodAffinityTerm> Preferred,
    IReadOnlyList<PodAffinityTerm> PreferredAnti)
{
    /// <summary>The shared instance for pods without inter-pod affinity. Callers compare it by reference.</summary>
    public static PodAffinity None { get; } = new([], [], [], []);

    /// <summary>Reads a pod's terms. Returns <see cref="None"/> if it has neither podAffinity nor podAntiAffinity.</summary>
    public static PodAffinity Of(KubeObject pod) =>
        !pod.Spec.Get("affinity").Has("podAffinity") && !pod.Spec.Get("affinity").Has("podAntiAffinity") ? None : new PodAffinity(
        PodAffinityTerm.Required(pod, "podAffinity"), PodAffinityTerm.Required(pod, "podAntiAffinity"),
        PodAffinityTerm.Preferred(pod, "podAffinity"),
        PodAffinityTerm.Preferred(pod, "podAntiAffinity"));
}
