using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Tables;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Autoscaling;

/// <summary>autoscaling/v2 HorizontalPodAutoscaler.</summary>
/// <remarks>Kubernetes: pkg/apis/autoscaling</remarks>
internal static class AutoscalerResource
{
    private const int MetricsShown = 2;
    private const string Unknown = "<unknown>";

    public static ResourceDefinition Definition { get; } = new()
    {
        Group = "autoscaling",
        Version = "v2",
        Kind = "HorizontalPodAutoscaler",
        Plural = "horizontalpodautoscalers",
        Singular = "horizontalpodautoscaler",
        ShortNames = ["hpa"],
        Categories = ["all"],
        Namespaced = true,
        SchemaName = "io.k8s.api.autoscaling.v2.HorizontalPodAutoscaler",
        StorageKey = "horizontalpodautoscalers",
        Default = Default,
        BeforeCreate = Strategies.CreateWithStatus(EmptyStatus),
        PrepareForUpdate = Strategies.UpdateWithSpecAndStatus,
        Validate = AutoscalerValidation.Validate,
        Subresources = [Strategies.Status("autoscaling/v2 HorizontalPodAutoscaler", validate: ValidateStatus)],
        Columns =
        [
            Columns.Name,
            Columns.Text("Reference", "The workload that is scaled."),
            Columns.Text("Targets", "Current and target value of each metric."),
            Columns.Text("MinPods", "Minimum number of replicas."),
            Columns.Text("MaxPods", "Maximum number of replicas."),
            Columns.Text("Replicas", "Current number of replicas."),
            Columns.Age,
        ],
        Row = static (o, now) =>
        {
            JsonElement spec = o.Get("spec");
            JsonElement target = spec.Get("scaleTargetRef");
            return
            [
                Columns.NameOf(o), $"{target.Text("kind")}/{target.Text("name")}", Metrics(o),
                spec.Has("minReplicas") ? spec.Long("minReplicas").ToString() : "<unset>", spec.Long("maxReplicas"),
                o.Get("status").Long("currentReplicas"),
                HumanDuration.Age(o, now),
            ];
        },
    };

    private static JsonObject EmptyStatus() => new() { ["desiredReplicas"] = 0L, ["currentMetrics"] = null };

    private static void Default(JsonObject o)
    {
        JsonObject spec = o.ObjectOrNew("spec");
        spec.Default("minReplicas", 1);
        if (!spec.HasItems("metrics"))
        {
            spec["metrics"] = new JsonArray(new JsonObject
            {
                ["type"] = "Resource",
                ["resource"] = new JsonObject
                {
                    ["name"] = "cpu", ["target"] = new JsonObject { ["type"] = "Utilization", ["averageUtilization"] = 80L },
                },
            });
        }

        if (spec.Object("behavior") is { } behavior)
        {
            Rules(behavior.ObjectOrNew("scaleUp"), [("Pods", 4), ("Percent", 100)], window: 0);
            Rules(behavior.ObjectOrNew("scaleDown"), [("Percent", 100)], window: null);
        }

        o.ObjectOrNew("status").Default("desiredReplicas", 0);
    }

    private static void Rules(JsonObject rules, (string Type, long Value)[] policies, long? window)
    {
        rules.Default("selectPolicy", "Max");
        if (window is { } seconds)
        {
            rules.Default("stabilizationWindowSeconds", seconds);
        }

        // Only an absent list is defaulted; validation refuses an empty one.
        if (!rules.Has("policies"))
        {
            rules["policies"] = new JsonArray([.. policies.Select(p =>
                (JsonNode)new JsonObject { ["type"] = p.Type, ["value"] = p.Value, ["periodSeconds"] = 15L })]);
        }
    }

    public static List<FieldError> ValidateStatus(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = [];
        foreach (string field in new[] { "currentReplicas", "desiredReplicas" })
        {
            Validating.NotNegativeNumber(errors, FieldPath.New("status"), updated.Object("status"), field);
        }

        foreach ((int i, JsonObject condition) in updated.Object("status").Items("conditions").Index())
        {
            Validating.NotNegativeNumber(errors, FieldPath.New("status", "conditions").Index(i), condition, "observedGeneration");
        }

        return errors;
    }

    private static string Metrics(JsonElement o)
    {
        JsonElement[] specs = [.. o.Get("spec").Items("metrics")];
        JsonElement[] states = [.. o.Get("status").Items("currentMetrics")];
        string[] all = [.. specs.Select((s, i) => MetricText(s, i < states.Length ? states[i] : default))];
        string shown = string.Join(", ", all.Take(MetricsShown));
        return all.Length == 0 ? Columns.None : all.Length > MetricsShown ? $"{shown} + {all.Length - MetricsShown} more..." : shown;
    }

    private static string MetricText(JsonElement spec, JsonElement state)
    {
        string type = spec.Text("type");
        string field = type.Length == 0 ? "" : char.ToLowerInvariant(type[0]) + type[1..];
        JsonElement target = spec.Get(field, "target");
        JsonElement current = state.ValueKind == JsonValueKind.Object ? state.Get(field, "current") : default;
        string prefix = type is "Resource" or "ContainerResource" ? spec.Get(field).Text("name") + ": " : "";
        string Now(string name) => current.ValueKind == JsonValueKind.Object && current.Text(name) is { Length: > 0 } text ? text : Unknown;
        if (target.Text("averageValue") is { Length: > 0 } average)
        {
            return $"{prefix}{Now("averageValue")}/{average}{(type is "External" or "Object" ? " (avg)" : "")}";
        }

        if (prefix.Length == 0)
        {
            return $"{Now("value")}/{target.Text("value")}";
        }

        string used = current.ValueKind == JsonValueKind.Object && current.Has("averageUtilization")
            ? $"{current.Long("averageUtilization")}%" : Unknown;
        return $"{prefix}{used}/{(target.Has("averageUtilization") ? $"{target.Long("averageUtilization")}%" : "<auto>")}";
    }
}
