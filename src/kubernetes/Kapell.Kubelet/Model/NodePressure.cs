using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Kubelet.Model;

/// <summary>The result of comparing the eviction signals with their thresholds.</summary>
/// <param name="Conditions">The node's conditions that are true: MemoryPressure, DiskPressure, PIDPressure.</param>
/// <param name="Due">The thresholds that require an eviction now, memory first.</param>
internal sealed record PressureVerdict(IReadOnlySet<string> Conditions, IReadOnlyList<Threshold> Due);

/// <summary>
/// Derives node conditions and due evictions from the eviction signals. A condition stays set for the transition period after its threshold
/// was last crossed; otherwise it would flap on a node that is close to the threshold.
/// </summary>
/// <remarks>Kubernetes: pkg/kubelet/eviction/eviction_manager.go synchronize</remarks>
internal sealed class NodePressure(EvictionSettings settings, TimeProvider time)
{
    private readonly Lock _lock = new(); // guards all fields: the node reporter, the eviction loop and admission share them
    private readonly Dictionary<Threshold, long> _crossedSince = [];
    private readonly Dictionary<Threshold, long> _lastCrossed = [];
    private Threshold[] _due = [];

    public PressureVerdict Look(IReadOnlyDictionary<string, NodeSignal> signals)
    {
        lock (_lock)
        {
            long now = time.GetTimestamp();
            foreach (Threshold threshold in settings.Thresholds.All)
            {
                if (signals.TryGetValue(threshold.Signal, out NodeSignal left) && left.Capacity > 0 && left.Available
                    < threshold.Amount.Of(left.Capacity) + (_due.Contains(threshold) ? threshold.MinimumReclaim.Of(left.Capacity) : 0))
                {
                    _crossedSince.TryAdd(threshold, now);
                    _lastCrossed[threshold] = now;
                }
                else
                {
                    _crossedSince.Remove(threshold);
                }
            }

            _due =
            [
                .. settings.Thresholds.All.Where(t => Evicts(t) && _crossedSince.TryGetValue(t, out long since)
                        && time.GetElapsedTime(since, now) >= (t.Grace ?? TimeSpan.Zero))
                    .OrderBy(static t => t.Condition != "MemoryPressure").ThenBy(static t => t.Grace is not null),
            ];
            return new PressureVerdict(Pressing().Select(static t => t.Condition).ToHashSet(StringComparer.Ordinal), _due);
        }
    }

    /// <summary>
    /// The admission check for node pressure: MemoryPressure alone rejects only BestEffort pods; any other pressure rejects all but
    /// critical pods.
    /// </summary>
    public (string Reason, string Message)? Refuse(Pod pod)
    {
        string[] conditions;
        lock (_lock)
        {
            conditions = [.. Pressing().Where(Evicts).Select(static t => t.Condition).Distinct().Order(StringComparer.Ordinal)];
        }

        return conditions is [] || pod.IsCritical
            || (conditions is ["MemoryPressure"] && (pod.Qos != QosClass.BestEffort || Tolerates(pod)))
            ? null : ("Evicted", $"The node had condition: [{string.Join(' ', conditions)}]. ");
    }

    private static bool Tolerates(Pod pod) => pod.Spec.Items("tolerations").Any(static t => t.Text("effect") is "" or "NoSchedule"
        && (t.Text("key") == "node.kubernetes.io/memory-pressure" || (t.Text("key") == "" && t.Text("operator") == "Exists")));

    private bool Evicts(Threshold threshold) =>
        settings.EvictFor.Contains(threshold.Signal == EvictionThresholds.PodMemory ? EvictionThresholds.Memory : threshold.Signal);

    private IEnumerable<Threshold> Pressing() => _lastCrossed
        .Where(c => _crossedSince.ContainsKey(c.Key) || time.GetElapsedTime(c.Value) < settings.TransitionPeriod).Select(static c => c.Key);
}
