using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Controllers.Shared;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Controllers.Nodes;

/// <summary>The identity of a taint: its key and effect.</summary>
internal readonly record struct TaintKey(string Key, string Effect);

/// <summary>Derives a node's taints from its conditions, and the eviction time of pods from NoExecute taints. Pure.</summary>
/// <remarks>Kubernetes: pkg/controller/nodelifecycle, pkg/controller/tainteviction</remarks>
internal static class NodeTaints
{
    private const string Prefix = "node.kubernetes.io/";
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
        string? trouble = ready switch { "True" => null, "Unknown" => "unreachable", _ => "not-ready" };
        if (trouble is not null)
        {
            taints.Add(new TaintKey(Prefix + trouble, "NoSchedule"));
            if (mayEvict && ready.Length > 0)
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

    /// <summary>
    /// Returns when a pod must be evicted, or null for never. An untolerated NoExecute taint evicts at once. Otherwise the earliest
    /// deadline applies: a taint's timeAdded plus the tolerationSeconds of a matching toleration.
    /// </summary>
    /// <param name="seen">Returns when a taint without timeAdded was first observed.</param>
    public static DateTimeOffset? EvictionTime(KubeObject pod, KubeObject node, DateTimeOffset now,
        Func<JsonElement, DateTimeOffset>? seen = null)
    {
        JsonElement[] taints = [.. node.Spec.Items("taints").Where(t => t.Text("effect") == "NoExecute")];
        if (taints.Length == 0)
        {
            return null;
        }

        JsonElement[] tolerations = [.. pod.Spec.Items("tolerations")];
        DateTimeOffset? first = null;
        foreach (JsonElement taint in taints)
        {
            JsonElement[] used = [.. tolerations.Where(t => Tolerates(t, taint))];
            if (used.Length == 0)
            {
                return now;
            }

            DateTimeOffset since = Times.TryParse(taint.Text("timeAdded"), out DateTimeOffset added) ? added : seen?.Invoke(taint) ?? now;
            foreach (JsonElement t in used.Where(t => t.Has("tolerationSeconds")))
            {
                DateTimeOffset at = since.PlusSeconds(Math.Max(0, t.Long("tolerationSeconds")));
                first = first is null || at < first ? at : first;
            }
        }

        return first;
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
