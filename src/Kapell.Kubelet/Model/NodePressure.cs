using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Kubelet.Model;

/// <summary>What one look at the signals found.</summary>
/// <param name="Conditions">The node's conditions that are true: MemoryPressure, DiskPressure, PIDPressure.</param>
/// <param name="Due">The thresholds for which pods must go now, memory first.</param>
internal sealed record PressureVerdict(IReadOnlySet<string> Conditions, IReadOnlyList<Threshold> Due);

/// <summary>
/// The state machine from signals to conditions and evictions. A condition stays for the transition period after it was last seen, or a
/// node at its limit would take a pod, be over it, and refuse the next, again and again. // Kubernetes: eviction_manager.go synchronize
/// </summary>
internal sealed class NodePressure(EvictionSettings settings, TimeProvider time)
{
    private readonly Lock _lock = new(); // around all fields: the reporter, the eviction loop and admission share them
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

    /// <summary>Under memory pressure alone only BestEffort pods are refused, under any other all but critical pods.</summary>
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
