using Kapell.Controllers.Running;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Controllers.Nodes;

/// <summary>
/// Says when the pods of a silent node may be driven away. When many nodes of a zone fall silent at once, the network is a likelier cause
/// than the nodes (pkg/controller/nodelifecycle: ComputeZoneState, ReducedQPSFunc).
/// </summary>
internal sealed class ZoneEvictions(EvictionRates rates, TimeProvider time)
{
    private const int SilentMin = 3;
    private const double RateMin = 1e-9; // a pause that still fits into a TimeSpan
    private readonly Lock _gate = new();
    private readonly Dictionary<string, long> _last = new(StringComparer.Ordinal); // under _gate: by zone

    /// <summary>True when this node's pods may go now; the next node of its zone then has to wait.</summary>
    /// <param name="node">One that does not report as ready.</param>
    /// <param name="nodes">All of them.</param>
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

    /// <summary>How long evictions of a zone are apart; null for none. Pure.</summary>
    internal static TimeSpan? PauseOf(IReadOnlyCollection<KubeObject> zone, bool anyReady, EvictionRates rates)
    {
        int silent = zone.Count(static n => !n.IsReady());
        double rate = !anyReady ? 0 // It is our view that is broken.
            : silent == zone.Count || silent < SilentMin || (double)silent / zone.Count < rates.UnhealthyShare ? rates.Normal
            : zone.Count > rates.LargeZone ? rates.Secondary : 0;
        return rate < RateMin ? null : TimeSpan.FromSeconds(1 / rate);
    }

    private static string ZoneOf(KubeObject node) =>
        $"{node.Labels.GetValueOrDefault("topology.kubernetes.io/region")}/{node.Labels.GetValueOrDefault("topology.kubernetes.io/zone")}";
}
