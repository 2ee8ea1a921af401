using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Controllers.Autoscaling;

/// <summary>The replica count that a metric proposes, and the metric's current value.</summary>
/// <param name="MilliValue">The average over the pods, in milli-units.</param>
/// <param name="Percent">The utilization in percent of the pods' requests; null for an averageValue target.</param>
internal readonly record struct Proposal(long Replicas, long MilliValue, long? Percent);

/// <summary>How far the ratio of a metric to its target may be from 1 before the number of replicas changes.</summary>
internal readonly record struct Tolerance(double Down, double Up)
{
    /// <param name="behavior">The autoscaler's spec.behavior; may be undefined.</param>
    /// <param name="usual">The default for a direction that has no tolerance in the behavior.</param>
    public static Tolerance Of(System.Text.Json.JsonElement behavior, double usual) =>
        new(Read(behavior.Get("scaleDown"), usual), Read(behavior.Get("scaleUp"), usual));

    public bool Allows(double ratio) => ratio >= 1 - Down && ratio <= 1 + Up;

    private static double Read(System.Text.Json.JsonElement rules, double usual) =>
        rules.Has("tolerance") ? MetricReader.Milli(rules.Text("tolerance")) / 1000.0 : usual;
}

/// <summary>Computes the desired replica count from per-pod metrics. Pure.</summary>
/// <remarks>Kubernetes: pkg/controller/podautoscaler/replica_calculator.go</remarks>
internal static class ReplicaProposal
{
    /// <param name="target">The target per pod in milli-units, or in percent of the requests if those are given.</param>
    /// <param name="requests">Each pod's request in milli-units.</param>
    /// <exception cref="MetricException">No ready pod has a metric value.</exception>
    public static Proposal For(
        long current, IReadOnlyList<KubeObject> pods, IReadOnlyDictionary<string, PodMetric> metrics, long target,
        IReadOnlyDictionary<string, long>? requests, bool isCpu,
        Tolerance tolerance, DateTimeOffset now, AutoscalingOptions options)
    {
        Dictionary<string, long> counted = new(StringComparer.Ordinal);
        List<string> unready = [], missing = [];
        foreach (KubeObject pod in pods.Where(static p => !p.IsDeleting && p.Phase() != "Failed"))
        {
            if (pod.Phase() == "Pending")
            {
                unready.Add(pod.Name);
            }
            else if (!metrics.TryGetValue(pod.Name, out PodMetric metric))
            {
                missing.Add(pod.Name);
            }
            else if (isCpu && IsStarting(pod, metric, now, options))
            {
                unready.Add(pod.Name);
            }
            else
            {
                counted[pod.Name] = metric.MilliValue;
            }
        }

        if (counted.Count == 0)
        {
            throw new MetricException("did not receive metrics for any ready pods");
        }

        (double ratio, long average, long? percent) = Ratio(counted, target, requests);
        bool countsUnready = unready.Count > 0 && ratio > 1;
        if (!countsUnready && missing.Count == 0)
        {
            return new Proposal(tolerance.Allows(ratio) ? current : (long)Math.Ceiling(ratio * counted.Count), average, percent);
        }

        // Be conservative about pods without metrics: assume they are idle when scaling up, and fully used when scaling down.
        if (ratio != 1)
        {
            foreach (string name in missing)
            {
                counted[name] = ratio > 1 ? 0 : requests is null ? target : requests.GetValueOrDefault(name) * Math.Max(100, target) / 100;
            }
        }

        foreach (string name in countsUnready ? unready : [])
        {
            counted[name] = 0;
        }

        (double again, _, _) = Ratio(counted, target, requests);
        long replicas = (long)Math.Ceiling(again * counted.Count);
        bool turns = (ratio < 1 && again > 1) || (ratio > 1 && again < 1) || (again < 1 && replicas > current)
            || (again > 1 && replicas < current);
        return new Proposal(tolerance.Allows(again) || turns ? current : replicas, average, percent);
    }

    /// <summary>Computes replicas for a Value target on a workload-wide metric, such as a queue length.</summary>
    /// <param name="readyPods">The number of running and ready pods.</param>
    public static long ForTotal(long current, long readyPods, long value, long target, Tolerance tolerance)
    {
        double ratio = (double)value / Math.Max(1, target);
        return current == 0 ? (long)Math.Ceiling(ratio) : tolerance.Allows(ratio) ? current : (long)Math.Ceiling(ratio * readyPods);
    }

    /// <summary>Computes replicas for an AverageValue target on a workload-wide metric.</summary>
    public static long ForShare(long current, long value, long targetEach, Tolerance tolerance) =>
        current > 0 && tolerance.Allows((double)value / Math.Max(1, targetEach * current)) ? current
            : (long)Math.Ceiling((double)value / Math.Max(1, targetEach));

    private static (double Ratio, long Average, long? Percent) Ratio(Dictionary<string, long> counted, long target,
        IReadOnlyDictionary<string, long>? requests)
    {
        if (requests is null)
        {
            long average = counted.Values.Sum() / counted.Count;
            return ((double)average / Math.Max(1, target), average, null);
        }

        string[] known = [.. counted.Keys.Where(requests.ContainsKey)];
        long requested = known.Sum(p => requests[p]);
        if (requested == 0)
        {
            throw new MetricException("no metrics returned matched known pods");
        }

        long used = known.Sum(p => counted[p]);
        long percent = (long)((decimal)used * 100 / requested);
        return ((double)percent / Math.Max(1, target), used / known.Length, percent);
    }

    /// <summary>True if the pod's CPU sample may still include its startup, and so must be ignored.</summary>
    private static bool IsStarting(KubeObject pod, PodMetric metric, DateTimeOffset now, AutoscalingOptions options)
    {
        System.Text.Json.JsonElement ready = pod.Condition("Ready");
        if (!Times.TryParse(pod.Status.Text("startTime"), out DateTimeOffset started)
            || !Times.TryParse(ready.Text("lastTransitionTime"), out DateTimeOffset changed))
        {
            return true;
        }

        bool isUnready = ready.Text("status") == "False";

        // A start far in the future is from a clock that has been set back since.
        return started + options.CpuInitialization > now && started - now < options.CpuInitialization
            ? isUnready || metric.Time < changed + metric.Window
            : isUnready && started + options.InitialReadiness > changed;
    }
}
