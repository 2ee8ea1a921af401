using Kapell.Controllers.Running;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Controllers.Nodes;

/// <summary>
/// Rate-limits evictions from unready nodes per zone. If many nodes of a zone become unready at once, a network partition is more likely
/// than node failures.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/nodelifecycle ComputeZoneState, ReducedQPSFunc</remarks>
internal sealed class ZoneEvictions(EvictionRates rates, TimeProvider time)
{
    private const int SilentMin = 3;
    private const double RateMin = 1e-9; // the interval for a lower rate could overflow TimeSpan
    private readonly Lock _gate = new();
    private readonly Dictionary<string, long> _last = new(StringComparer.Ordinal); // under _gate: by zone

    /// <summary>True if the node's pods may be evicted now. The next node of the zone then has to wait.</summary>
    /// <param name="node">A node that is not ready.</param>
    /// <param name="nodes">All nodes of the cluster.</param>
    public bool Allows(KubeObject node, IReadOnlyList<KubeObject> nodes)
    {
        string zone = ZoneOf(node);
        if (PauseOf([.. nodes.Where(n => ZoneOf(n) == zone)], nodes.Any(ObjectConditions.IsReady), rates) is not { } pause)
        {
            return false;
        }

        lock (_gate)
        {
            if (_last.TryGetValue(zone, out long last) && time.GetElapsedTime(last) < pause)
            {
                return false;
            }

            _last[zone] = time.GetTimestamp();
            return true;
        }
    }

    /// <summary>Returns the interval between node evictions in a zone; null if evictions are stopped.</summary>
    internal static TimeSpan? PauseOf(IReadOnlyCollection<KubeObject> zone, bool anyReady, EvictionRates rates)
    {
        int silent = zone.Count(static n => !n.IsReady());
        double rate = !anyReady ? 0 // No node is ready: the control plane is probably partitioned.
            : silent == zone.Count || silent < SilentMin || (double)silent / zone.Count < rates.UnhealthyShare ? rates.Normal
            : zone.Count > rates.LargeZone ? rates.Secondary : 0;
        return rate < RateMin ? null : TimeSpan.FromSeconds(1 / rate);
    }

    private static string ZoneOf(KubeObject node) =>
        $"{node.Labels.GetValueOrDefault("topology.kubernetes.io/region")}/{node.Labels.GetValueOrDefault("topology.kubernetes.io/zone")}";
}
