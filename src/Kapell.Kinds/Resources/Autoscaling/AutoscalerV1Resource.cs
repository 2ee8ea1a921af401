using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Tables;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Autoscaling;

/// <summary>
/// autoscaling/v1 HorizontalPodAutoscaler: a view of the stored v2 object with only a CPU target. Fields that v1 lacks are kept in
/// annotations, so that an update through v1 loses nothing.
/// </summary>
/// <remarks>Kubernetes: pkg/apis/autoscaling/v1/conversion.go</remarks>
internal static class AutoscalerV1Resource
{
    private const string Prefix = "autoscaling.alpha.kubernetes.io/";
    private static readonly string[] Kept = ["metrics", "behavior"];

    public static ResourceDefinition Definition { get; } = AutoscalerResource.Definition with
    {
        Version = "v1",
        SchemaName = "io.k8s.api.autoscaling.v1.HorizontalPodAutoscaler",
        Default = static o =>
        {
            o.ObjectOrNew("spec").Default("minReplicas", 1);
            if (o.Object("metadata", "annotations").Text(Prefix + "metrics").Length == 0)
            {
                o.Object("spec")!.Default("targetCPUUtilizationPercentage", 80);
            }
        },
        PrepareForCreate = Strategies.CreateWithStatus(static () => new JsonObject { ["currentReplicas"] = 0L, ["desiredReplicas"] = 0L }),
        PrepareForUpdate = static (updated, old, _) =>
        {
            updated.TakeFrom("status", old);
            Strategies.CountGeneration(updated, old, AsStored(updated)["spec"].SameAs(AsStored(old)["spec"]));
        },
        Validate = static o => AutoscalerValidation.Validate(AsStored(o)),
        Subresources = [Strategies.Status("autoscaling/v1 HorizontalPodAutoscaler", validate: AutoscalerResource.ValidateStatus)],
        Columns =
        [
            Columns.Name, Columns.Text("Reference", "The workload that is scaled."),
            Columns.Text("Targets", "Current and target CPU utilization."),
            Columns.Text("MinPods", "Minimum number of replicas."),
            Columns.Text("MaxPods", "Maximum number of replicas."), Columns.Text("Replicas", "Current number of replicas."), Columns.Age,
        ],
        Row = static (o, now) =>
        {
            System.Text.Json.JsonElement spec = o.Get("spec"), status = o.Get("status");
            string current = status.Has("currentCPUUtilizationPercentage") ? status.Long("currentCPUUtilizationPercentage") + "%"
                : "<unknown>";
            string should = spec.Has("targetCPUUtilizationPercentage") ? spec.Long("targetCPUUtilizationPercentage") + "%" : "<unset>";
            return
            [
                Columns.NameOf(o), $"{spec.Get("scaleTargetRef").Text("kind")}/{spec.Get("scaleTargetRef").Text("name")}",
                $"cpu: {current}/{should}",
                spec.Has("minReplicas") ? spec.Long("minReplicas").ToString() : "<unset>", spec.Long("maxReplicas"),
                status.Long("currentReplicas"), HumanDuration.Age(o, now),
            ];
        },
        FromStorage = FromStorage,
        ToStorage = ToStorage,
    };

    private static JsonObject AsStored(JsonObject o)
    {
        JsonObject stored = o.DeepClone().AsObject();
        ToStorage(stored);
        return stored;
    }

    private static void FromStorage(JsonObject o)
    {
        o["apiVersion"] = "autoscaling/v1";
        JsonObject spec = o.ObjectOrNew("spec"), status = o.ObjectOrNew("status");
        JsonArray others = [];
        foreach (JsonObject metric in spec.Items("metrics").ToArray())
        {
            if (!spec.ContainsKey("targetCPUUtilizationPercentage") && CpuPercent(metric, "target") is { } percent)
            {
                spec["targetCPUUtilizationPercentage"] = percent;
            }
            else
            {
                others.Add(metric.DeepClone());
            }
        }

        spec.Remove("metrics");
        Keep(o, "metrics", others.Count > 0 ? others : null);
        Keep(o, "behavior", spec["behavior"]);
        spec.Remove("behavior");
        if (status.Items("currentMetrics").Select(static m => CpuPercent(m, "current"))
            .FirstOrDefault(static p => p is not null) is { } current)
        {
            status["currentCPUUtilizationPercentage"] = current;
        }

        Keep(o, "conditions", status["conditions"]);
        status.Remove("currentMetrics");
        status.Remove("conditions");
    }

    private static void ToStorage(JsonObject o)
    {
        o["apiVersion"] = "autoscaling/v2";
        JsonObject spec = o.ObjectOrNew("spec"), status = o.ObjectOrNew("status");
        JsonObject? annotations = o.Object("metadata", "annotations");
        foreach (string name in Kept)
        {
            if (annotations.Text(Prefix + name) is { Length: > 0 } text && Parse(text) is { } value)
            {
                spec[name] = value;
            }
        }

        if (Parse(annotations.Text(Prefix + "conditions")) is JsonArray conditions)
        {
            status["conditions"] = conditions;
        }

        foreach (string name in (string[])[.. Kept, "conditions"])
        {
            annotations?.Remove(Prefix + name);
        }

        if (annotations is { Count: 0 })
        {
            o.Object("metadata")!.Remove("annotations");
        }

        if (spec.LongOrNull("targetCPUUtilizationPercentage") is { } percent)
        {
            JsonArray metrics = spec["metrics"] as JsonArray ?? [];
            metrics.Insert(0, Cpu("target", percent));
            spec["metrics"] = metrics;
        }

        if (status.LongOrNull("currentCPUUtilizationPercentage") is { } current)
        {
            status["currentMetrics"] = new JsonArray(Cpu("current", current));
        }

        spec.Remove("targetCPUUtilizationPercentage");
        status.Remove("currentCPUUtilizationPercentage");
        AutoscalerResource.Definition.Default!(o);
    }

    private static JsonObject Cpu(string field, long percent)
    {
        JsonObject value = new() { ["averageUtilization"] = percent };
        if (field == "target")
        {
            value["type"] = "Utilization";
        }

        return new JsonObject { ["type"] = "Resource", ["resource"] = new JsonObject { ["name"] = "cpu", [field] = value } };
    }

    private static long? CpuPercent(JsonObject metric, string field) =>
        metric.Text("type") == "Resource" && metric.Object("resource").Text("name") == "cpu"
            ? metric.Object("resource", field).LongOrNull("averageUtilization") : null;

    private static void Keep(JsonObject o, string name, JsonNode? value)
    {
        if (value is not null)
        {
            o.ObjectOrNew("metadata").ObjectOrNew("annotations")[Prefix + name] = value.ToJsonString();
        }
    }

    private static JsonNode? Parse(string text)
    {
        try
        {
            return text.Length == 0 ? null : JsonNode.Parse(text);
        }
        catch (System.Text.Json.JsonException)
        {
            return null; // An annotation with invalid JSON is ignored.
        }
    }
}
