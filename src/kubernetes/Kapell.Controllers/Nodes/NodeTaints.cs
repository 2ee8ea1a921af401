using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Controllers.Shared;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Controllers.Nodes;

/// <summary>The identity of a taint: its key and effect.</summary>
internal readonly record struct TaintKey(string Key, string Effect);

/// <summary>The time from which a pod has tolerated its node's taints, and the time of its eviction.</summary>
internal sealed record Countdown(DateTimeOffset Start, DateTimeOffset End);

/// <summary>The seconds that replace the default toleration of a node that is not ready, and of one that is unreachable.</summary>
internal sealed record FailoverSeconds(long NotReady, long Unreachable);

/// <summary>Derives a node's taints from its conditions, and the eviction time of pods from NoExecute taints. Pure.</summary>
/// <remarks>Kubernetes: pkg/controller/nodelifecycle, pkg/controller/tainteviction</remarks>
internal static class NodeTaints
{
    private const string Prefix = "node.kubernetes.io/";

    /// <summary>The toleration that admission gives to a pod without its own.</summary>
    private const long DefaultSeconds = 300;
    private static readonly (string Condition, string Taint)[] Pressures =
    [
        ("MemoryPressure", "memory-pressure"), ("DiskPressure", "disk-pressure"), ("PIDPressure", "pid-pressure"),
        ("NetworkUnavailable", "network-unavailable"),
    ];

    private static readonly HashSet<TaintKey> Managed =
    [
        new(Prefix + "not-ready", "NoSchedule"), new(Prefix + "unreachable", "NoSchedule"), new(Prefix + "not-ready", "NoExecute"),
        new(Prefix + "unreachable", "NoExecute"), new(Prefix + "unschedulable", "NoSchedule"),
        new(Prefix + "memory-pressure", "NoSchedule"),
        new(Prefix + "disk-pressure", "NoSchedule"), new(Prefix + "pid-pressure", "NoSchedule"),
        new(Prefix + "network-unavailable", "NoSchedule"),
    ];

    /// <param name="mayEvict">
    /// False to withhold NoExecute: the zone is rate-limited, or all nodes are down, which suggests a partition.
    /// </param>
    public static IReadOnlyList<TaintKey> Wanted(KubeObject node, bool mayEvict)
    {
        List<TaintKey> taints = [];
        string ready = node.Condition("Ready").Text("status");
        string? trouble = ready switch { "False" => "not-ready", "Unknown" => "unreachable", _ => null };
        if (trouble is not null)
        {
            taints.Add(new TaintKey(Prefix + trouble, "NoSchedule"));
            if (mayEvict)
            {
                taints.Add(new TaintKey(Prefix + trouble, "NoExecute"));
            }
        }

        foreach ((string condition, string taint) in Pressures)
        {
            if (node.Condition(condition).Text("status") == "True")
            {
                taints.Add(new TaintKey(Prefix + taint, "NoSchedule"));
            }
        }

        if (node.Spec.Bool("unschedulable"))
        {
            taints.Add(new TaintKey(Prefix + "unschedulable", "NoSchedule"));
        }

        return taints;
    }

    /// <summary>True for the NoExecute taints not-ready and unreachable.</summary>
    public static bool DrivesAway(JsonElement taint) =>
        taint.Text("effect") == "NoExecute" && taint.Text("key") is Prefix + "not-ready" or Prefix + "unreachable";

    /// <summary>Returns the node's full taint list with the managed taints corrected, or null if nothing needs to change.</summary>
    public static JsonArray? Corrected(KubeObject node, IReadOnlyList<TaintKey> wanted, DateTimeOffset now)
    {
        List<JsonElement> present = [.. node.Spec.Items("taints")];
        List<TaintKey> missing = [.. wanted.Where(w => !present.Exists(t => KeyOf(t) == w))];
        bool extra = present.Exists(t => Managed.Contains(KeyOf(t)) && !wanted.Contains(KeyOf(t)));
        if (missing.Count == 0 && !extra)
        {
            return null;
        }

        JsonArray taints = [.. present.Where(t => !Managed.Contains(KeyOf(t)) || wanted.Contains(KeyOf(t))).Select(t => t.Node())];
        foreach (TaintKey t in missing)
        {
            taints.Add((JsonNode)new JsonObject { ["key"] = t.Key, ["effect"] = t.Effect, ["timeAdded"] = Times.Text(now) });
        }

        return taints;
    }

    public static IEnumerable<JsonElement> NoExecute(KubeObject node) =>
        node.Spec.Items("taints").Where(static t => t.Text("effect") == "NoExecute");

    /// <summary>
    /// Returns when a pod must be evicted, or null for never. An untolerated NoExecute taint evicts at once. For each other taint the first
    /// matching toleration counts, and the shortest of those applies. A taint's timeAdded does not count: the pod may be younger.
    /// </summary>
    /// <param name="running">The countdown that an earlier call returned. A later taint or toleration never shortens it.</param>
    public static Countdown? Eviction(KubeObject pod, KubeObject node, DateTimeOffset now, Countdown? running,
        FailoverSeconds? failover = null)
    {
        List<long> seconds = [];
        foreach (JsonElement taint in NoExecute(node))
        {
            JsonElement toleration = pod.Spec.Items("tolerations").FirstOrDefault(t => Tolerates(t, taint));
            if (toleration.ValueKind == JsonValueKind.Undefined)
            {
                return new Countdown(now, now);
            }

            if (toleration.Has("tolerationSeconds"))
            {
                seconds.Add(Math.Max(0, (toleration.Long("tolerationSeconds"), taint.Text("key"), failover) switch
                {
                    (DefaultSeconds, Prefix + "not-ready", not null) => failover.NotReady,
                    (DefaultSeconds, Prefix + "unreachable", not null) => failover.Unreachable,
                    (long own, _, _) => own,
                }));
            }
        }

        if (seconds.Count == 0)
        {
            return null;
        }

        DateTimeOffset start = running?.Start ?? now;
        DateTimeOffset end = start.PlusSeconds(seconds.Min());
        return running?.End > end ? running : new Countdown(start, end);
    }

    // Kubernetes: staging/src/k8s.io/api/core/v1/toleration.go ToleratesTaint
    public static bool Tolerates(JsonElement toleration, JsonElement taint)
    {
        if (toleration.Text("effect") is { Length: > 0 } effect && effect != taint.Text("effect"))
        {
            return false;
        }

        if (toleration.Text("key") is { Length: > 0 } key && key != taint.Text("key"))
        {
            return false;
        }

        return toleration.Text("operator") switch
        {
            "" or "Equal" => toleration.Text("key").Length > 0 && toleration.Text("value") == taint.Text("value"),
            "Exists" => true,
            _ => false,
        };
    }

    private static TaintKey KeyOf(JsonElement taint) => new(taint.Text("key"), taint.Text("effect"));
}
