using Kapell.Machinery;

namespace Kapell.Hosting;

/// <summary>One pod of a control plane, as a reconciliation has seen it.</summary>
/// <param name="Name">The name of the pod and of its claim.</param>
/// <param name="State">Null if the pod does not answer.</param>
/// <param name="Why">The reason why the replica does not work; empty if it does.</param>
internal sealed record Replica(string Name, KubeObject? Pod, TenantState? State, string Why)
{
    public bool IsActive => State is { IsStandby: false };

    public bool IsBroken => State is null && Pod is { IsDeleting: false } && PodFacts.FaultOf(Pod) is not null;

    public string Version => Pod?.Annotations.GetValueOrDefault(TenantObjects.VersionAnnotation) ?? "";

    /// <summary>Picks the outdated replica to replace now, the active one last; null if each would endanger the quorum.</summary>
    public static Replica? NextToReplace(IReadOnlyList<Replica> all, Func<Replica, bool> isOutdated) =>
        all.Where(r => r.Pod is { IsDeleting: false } && isOutdated(r)).OrderBy(static r => r.IsActive).FirstOrDefault(r =>
            r.IsBroken || PodFacts.AddressOf(r.Pod) is null || all.All(other => other == r || other.Why.Length == 0));

    /// <summary>The reasons why a cluster of several replicas would not survive the loss of a machine.</summary>
    public static IEnumerable<string> RisksOf(IReadOnlyList<Replica> all) => all.Count == 1 ? [] :
    [
        .. all.Where(static r => r.Why.Length > 0).Select(static r => $"replica {r.Name}: {r.Why}"),
        .. all.CountBy(static r => r.Pod?.Spec.Text("nodeName") ?? "").Where(static n => n is { Key.Length: > 0, Value: > 1 })
            .Select(static n => $"{n.Value} replicas share the node {n.Key}; to move one, delete its claim and its pod"),
    ];
}
