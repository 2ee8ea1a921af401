using System.Text.Json.Nodes;
using Kapell.ApiServer.OpenApi;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Tables;
using Kapell.Machinery;
using Kapell.Machinery.Decoding;

namespace Kapell.Kinds.Resources.Autoscaling;

/// <summary>
/// autoscaling/v1 HorizontalPodAutoscaler: a view of the stored v2 object with only a CPU target. Fields that v1 lacks are kept in
/// annotations, so that an update through v1 loses nothing.
/// </summary>
/// <remarks>Kubernetes: pkg/apis/autoscaling/v1/conversion.go</remarks>
internal static class AutoscalerV1Resource
{
    private const string Prefix = "autoscaling.alpha.kubernetes.io/";
    private const long DefaultCpuPercent = 80;

    public static ResourceDefinition Definition { get; } = AutoscalerResource.Definition with
    {
        Version = "v1",
        SchemaName = "io.k8s.api.autoscaling.v1.HorizontalPodAutoscaler",
        Default = static o =>
        {
            // The round trip sets the defaults of v2, and writes the annotations as a read returns them.
            ToStorage(o);
            AutoscalerResource.Definition.Default!(o);
            FromStorage(o);
        },
        PrepareForCreate = static (o, facts) =>
        {
            Strategies.CreateWithSpecAndStatus(o, facts);
            TakeStatus(o, new JsonObject { ["status"] = new JsonObject { ["currentReplicas"] = 0L, ["desiredReplicas"] = 0L } });
        },
        PrepareForUpdate = static (updated, old, _) =>
        {
            TakeStatus(updated, old);
            Strategies.CountGeneration(updated, old, AsStored(updated)["spec"].SameAs(AsStored(old)["spec"]));
        },
        Validate = static o => AutoscalerValidation.Validate(AsStored(o)),
        Subresources = [Strategies.Status("autoscaling/v1 HorizontalPodAutoscaler", KeepSpec, AutoscalerResource.ValidateStatus)],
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

    private static void TakeStatus(JsonObject o, JsonObject from)
    {
        o.TakeFrom("status", from);
        TakeAnnotations(o, from, "conditions", "current-metrics");
    }

    private static void KeepSpec(JsonObject updated, JsonObject old, RequestFacts facts)
    {
        Strategies.UpdateStatus(updated, old, facts);
        TakeAnnotations(updated, old, "metrics", "behavior");
    }

    private static void TakeAnnotations(JsonObject o, JsonObject from, params ReadOnlySpan<string> names)
    {
        JsonObject metadata = o.ObjectOrNew("metadata"), annotations = metadata.ObjectOrNew("annotations");
        foreach (string name in names)
        {
            annotations.TakeFrom(Prefix + name, from.Object("metadata", "annotations") ?? []);
        }

        if (annotations.Count == 0)
        {
            metadata.Remove("annotations");
        }
    }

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
                others.Add((JsonNode)AutoscalerV1Forms.MetricToV1(metric, "target"));
            }
        }

        spec.Remove("metrics");
        Keep(o, "metrics", others.Count > 0 ? others : null);
        Keep(o, "behavior", spec.Object("behavior") is { } behavior ? AutoscalerV1Forms.BehaviorToV1(behavior) : null);
        spec.Remove("behavior");
        if (status.Items("currentMetrics").Select(static m => CpuPercent(m, "current"))
            .FirstOrDefault(static p => p is not null) is { } current)
        {
            status["currentCPUUtilizationPercentage"] = current;
        }

        JsonArray measured = [.. status.Items("currentMetrics").Select(static m => (JsonNode)AutoscalerV1Forms.MetricToV1(m, "current"))];
        Keep(o, "current-metrics", measured.Count > 0 ? measured : null);
        Keep(o, "conditions", status["conditions"]);
        status.Remove("currentMetrics");
        status.Remove("conditions");
    }

    private static void ToStorage(JsonObject o)
    {
        o["apiVersion"] = "autoscaling/v2";
        JsonObject spec = o.ObjectOrNew("spec"), status = o.ObjectOrNew("status");
        JsonObject? annotations = o.Object("metadata", "annotations");
        Restore(o, "spec", "metrics", Metrics(Take(annotations, "metrics"), "target"));
        Restore(o, "spec", "behavior", AutoscalerV1Forms.BehaviorFromV1(Take(annotations, "behavior")));
        Restore(o, "status", "currentMetrics", Metrics(Take(annotations, "current-metrics"), "current"));
        Restore(o, "status", "conditions", Take(annotations, "conditions"));

        if (annotations is { Count: 0 })
        {
            o.Object("metadata")!.Remove("annotations");
        }

        if (spec.LongOrNull("targetCPUUtilizationPercentage") is { } percent)
        {
            JsonArray metrics = spec["metrics"] as JsonArray ?? [];
            metrics.Add((JsonNode)Cpu("target", percent));
            spec["metrics"] = metrics;
        }

        if (status.LongOrNull("currentCPUUtilizationPercentage") is { } current)
        {
            status["currentMetrics"] ??= new JsonArray(Cpu("current", current));
        }

        spec.Remove("targetCPUUtilizationPercentage");
        status.Remove("currentCPUUtilizationPercentage");
        spec["metrics"] ??= new JsonArray(Cpu("target", DefaultCpuPercent));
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

    private static JsonArray? Metrics(JsonNode? list, string side) =>
        list is JsonArray items ? [.. items.OfType<JsonObject>().Select(m => AutoscalerV1Forms.MetricFromV1(m, side))] : null;

    /// <summary>Removes an annotation and returns its value; null if that is not JSON.</summary>
    private static JsonNode? Take(JsonObject? annotations, string name)
    {
        JsonNode? value = Validating.JsonAnnotation<JsonNode>([], FieldPath.Root, Prefix + name, annotations.Text(Prefix + name));
        annotations?.Remove(Prefix + name);
        return value;
    }

    /// <summary>Sets a field of v2 to the value of an annotation, which has not been checked against the schema yet.</summary>
    private static void Restore(JsonObject o, string part, string field, JsonNode? value)
    {
        if (value is null)
        {
            return;
        }

        try
        {
            ObjectDecoder.Decode(JsonBytes.Of(new JsonObject { [part] = new JsonObject { [field] = value } }),
                BuiltinSchemas.Set.Get(AutoscalerResource.Definition.SchemaName), out JsonObject decoded, out _);
            o.ObjectOrNew(part).TakeFrom(field, decoded.ObjectOrNew(part));
        }
        catch (StatusException e) when (e.Status.Code == 400)
        {
            // As upstream, an annotation of the wrong shape is ignored.
        }
    }
}
