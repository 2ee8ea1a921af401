using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Controllers.Autoscaling;

/// <summary>The replica count after stabilization and limits, with the reasons for the status conditions.</summary>
internal readonly record struct Limited(long Replicas, string Reason, string Message, bool IsStabilized, string StabilizedReason,
    string StabilizedMessage);

/// <summary>
/// One autoscaler's recent recommendations and scale events, from which the stabilization and rate limits of its <c>behavior</c> are
/// computed.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/podautoscaler/horizontal.go normalizeDesiredReplicasWithBehaviors</remarks>
/// <param name="initial">The first recommendation, so that a controller that has just started does not scale down at once.</param>
internal sealed class ScalingHistory(long initial, DateTimeOffset since)
{
    private static readonly (string, long, long)[] UpPolicies = [("Percent", 100, 15), ("Pods", 4, 15)];
    private static readonly (string, long, long)[] DownPolicies = [("Percent", 100, 15)];
    private readonly List<(DateTimeOffset At, long Replicas)> _wanted = [(since, initial)];
    private readonly List<(DateTimeOffset At, long Change)> _changes = [];

    /// <summary>The default stabilization window for scaling down.</summary>
    public TimeSpan DownWindow { get; init; } = TimeSpan.FromMinutes(5);

    public Limited Limit(JsonElement behavior, long current, long wanted, long min, long max, DateTimeOffset now)
    {
        long stable = Stabilize(behavior, current, wanted, now);
        bool isUp = wanted >= current;
        (long replicas, string reason, string message) = (stable, "DesiredWithinRange", "the desired count is within the acceptable range");
        if (stable > current)
        {
            // Without a behavior, each sync may double the replicas, or go to four.
            long limit = behavior.ValueKind != JsonValueKind.Object ? Math.Max(2 * current, 4)
                : Math.Max(current, Bound(behavior.Get("scaleUp"), UpPolicies, current, isUp: true, now));
            if (stable > Math.Min(max, limit))
            {
                (replicas, reason, message) = max > limit
                    ? (limit, "ScaleUpLimit", "the desired replica count is increasing faster than the maximum scale rate")
                    : (max, "TooManyReplicas", "the desired replica count is more than the maximum replica count");
            }
        }
        else if (stable < current)
        {
            long limit = Math.Min(current, Bound(behavior.Get("scaleDown"), DownPolicies, current, isUp: false, now));
            if (stable < Math.Max(min, limit))
            {
                (replicas, reason, message) = min < limit
                    ? (limit, "ScaleDownLimit", "the desired replica count is decreasing faster than the maximum scale rate")
                    : (min, "TooFewReplicas", "the desired replica count is less than the minimum replica count");
            }
        }

        return new Limited(
            replicas, reason, message, stable != wanted, isUp ? "ScaleUpStabilized" : "ScaleDownStabilized",
            isUp ? "recent recommendations were lower than current one, applying the lowest recent recommendation"
                : "recent recommendations were higher than current one, applying the highest recent recommendation");
    }

    public void Scaled(long from, long to, DateTimeOffset now)
    {
        _changes.RemoveAll(c => c.At < now.AddHours(-1)); // the longest period that a policy can have
        _changes.Add((now, to - from));
    }

    private long Stabilize(JsonElement behavior, long current, long wanted, DateTimeOffset now)
    {
        DateTimeOffset up = now.AddSeconds(-behavior.Get("scaleUp").Long("stabilizationWindowSeconds"));
        DateTimeOffset down = now.AddSeconds(-behavior.Get("scaleDown").Long("stabilizationWindowSeconds", (long)DownWindow.TotalSeconds));
        long lowest = _wanted.Where(w => w.At > up).Select(static w => w.Replicas).Append(wanted).Min();
        long highest = _wanted.Where(w => w.At > down).Select(static w => w.Replicas).Append(wanted).Max();
        _wanted.RemoveAll(w => w.At < up && w.At < down);
        _wanted.Add((now, wanted));
        return Math.Min(Math.Max(current, lowest), highest);
    }

    private long Bound(JsonElement rules, (string Type, long Value, long Seconds)[] standard, long current, bool isUp, DateTimeOffset now)
    {
        string select = rules.Text("selectPolicy");
        if (select == "Disabled")
        {
            return current;
        }

        (string Type, long Value,
            long Seconds)[] policies =
                [.. rules.Items("policies").Select(static p => (p.Text("type"), p.Long("value"), p.Long("periodSeconds")))];
        long[] bounds = [.. (policies.Length > 0 ? policies : standard).Select(p =>
        {
            long changed = _changes.Where(c => c.At > now.AddSeconds(-p.Seconds)).Sum(static c => c.Change);
            long before = current - changed;
            return p.Type == "Pods" ? before + (isUp ? p.Value : -p.Value)
                : isUp ? Math.Max(1, (long)Math.Ceiling(before * (1 + (p.Value / 100.0)))) // a percentage of zero replicas is zero
                : (long)(before * (1 - (p.Value / 100.0)));
        })];
        // The policy that allows the largest change wins, unless selectPolicy is Min.
        return isUp == (select != "Min") ? bounds.Max() : bounds.Min();
    }
}
