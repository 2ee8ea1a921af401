using System.Globalization;
using System.Text.Json.Nodes;
using Kapell.Autoscaler.Groups;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Autoscaler.Status;

/// <summary>The result of one round of the scaling loop.</summary>
/// <param name="ScaledUp">The groups that got new nodes.</param>
/// <param name="Candidates">The number of unneeded nodes, by group.</param>
internal sealed record RoundResult(IReadOnlyList<GroupState> Groups, IReadOnlyCollection<string> ScaledUp,
    IReadOnlyDictionary<string, int> Candidates);

/// <summary>Builds the status ConfigMap in upstream's format. Its only state is the last transition time of each condition.</summary>
/// <remarks>Kubernetes: cluster-autoscaler/clusterstate/api</remarks>
internal sealed class StatusReport
{
    public const string LastUpdated = "cluster-autoscaler.kubernetes.io/last-updated";
    private readonly Dictionary<string, (string Status, DateTimeOffset Since)> _conditions = new(StringComparer.Ordinal);

    public JsonObject Write(RoundResult round, ObjectKey place, DateTimeOffset now)
    {
        string time = now.UtcDateTime.ToString("yyyy-MM-dd HH:mm:ss.fffffff", CultureInfo.InvariantCulture) + " +0000 UTC";
        KubeObject[] nodes = [.. round.Groups.SelectMany(static g => g.Nodes)];
        int upcoming = round.Groups.Sum(static g => g.Upcoming), missing = round.Groups.Sum(static g => g.Missing);
        JsonObject status = new()
        {
            ["time"] = time, ["autoscalerStatus"] = "Running",
            ["clusterWide"] = new JsonObject
            {
                ["health"] = Condition("/health", "Healthy", now,
                    new JsonObject { ["nodeCounts"] = Counts(nodes, upcoming - missing, missing) }),
                ["scaleUp"] = Condition("/up", upcoming > 0 || round.ScaledUp.Count > 0 ? "InProgress" : "NoActivity", now, []),
                ["scaleDown"] = ScaleDown("/down", round.Candidates.Values.Sum(), now),
            },
            ["nodeGroups"] = new JsonArray([.. round.Groups.Select(g => (JsonNode)Group(g, round, now))]),
        };
        return new JsonObject
        {
            ["apiVersion"] = "v1", ["kind"] = "ConfigMap",
            ["metadata"] = new JsonObject { ["name"] = place.Name, ["namespace"] = place.Namespace,
                ["annotations"] = new JsonObject { [LastUpdated] = time } },
            ["data"] = new JsonObject { ["status"] = BlockYaml.Write(status) },
        };
    }

    private JsonObject Group(GroupState group, RoundResult round, DateTimeOffset now)
    {
        string up = group.IsBackedOff ? "Backoff" : group.Upcoming > 0 || round.ScaledUp.Contains(group.Id) ? "InProgress" : "NoActivity";
        return new JsonObject
        {
            ["name"] = group.Id,
            ["health"] = Condition(group.Id + "/health", group.IsBackedOff ? "Unhealthy" : "Healthy", now, new JsonObject
            {
                ["nodeCounts"] = Counts(group.Nodes, group.Starting.Count, group.Missing), ["cloudProviderTarget"] = group.Target,
                ["minSize"] = group.Group.MinSize, ["maxSize"] = group.Group.MaxSize,
            }),
            ["scaleUp"] = Condition(group.Id + "/up", up, now, []),
            ["scaleDown"] = ScaleDown(group.Id + "/down", round.Candidates.GetValueOrDefault(group.Id), now),
        };
    }

    private JsonObject ScaleDown(string key, int candidates, DateTimeOffset now) =>
        Condition(key, candidates > 0 ? "CandidatesPresent" : "NoCandidates", now, new JsonObject { ["candidates"] = candidates });

    private JsonObject Condition(string key, string status, DateTimeOffset now, JsonObject more)
    {
        if (!_conditions.TryGetValue(key, out (string Status, DateTimeOffset Since) known) || known.Status != status)
        {
            _conditions[key] = known = (status, now);
        }

        JsonObject condition = new() { ["status"] = status };
        foreach ((string name, JsonNode? value) in more)
        {
            condition[name] = value?.DeepClone();
        }

        condition["lastProbeTime"] = KubeTime.Format(now);
        condition["lastTransitionTime"] = KubeTime.Format(known.Since);
        return condition;
    }

    private static JsonObject Counts(IReadOnlyCollection<KubeObject> nodes, int starting, int missing)
    {
        int leaving = nodes.Count(static n => NodeTaints.Has(n, NodeTaints.ToBeDeleted)),
            ready = nodes.Count(static n => !NodeTaints.Has(n, NodeTaints.ToBeDeleted) && n.IsReady());
        return new JsonObject
        {
            ["registered"] = new JsonObject
            {
                ["total"] = nodes.Count, ["ready"] = ready, ["notStarted"] = starting, ["beingDeleted"] = leaving,
                ["unready"] = new JsonObject { ["total"] = Math.Max(0, nodes.Count - ready - leaving - starting), ["resourceUnready"] = 0 },
            },
            ["longUnregistered"] = 0, ["unregistered"] = missing,
        };
    }
}
