using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Autoscaling;

/// <summary>Converts metrics and scaling behavior between autoscaling/v2 and the forms that the annotations of v1 have.</summary>
internal static class AutoscalerV1Forms
{
    private static readonly string[] Sources = ["object", "pods", "resource", "containerResource", "external"];

    /// <param name="side"><c>target</c> for a metric of the spec, <c>current</c> for one of the status.</param>
    public static JsonObject MetricToV1(JsonObject metric, string side)
    {
        JsonObject result = new() { ["type"] = metric.Text("type") };
        foreach (string kind in Sources.Where(metric.Has))
        {
            foreach ((string flat, string[] nested) in FieldsOf(kind, side))
            {
                JsonNode? value = metric.Object([kind, .. nested[..^1]])?[nested[^1]]?.DeepClone();
                bool isRequired = kind == "object" ? flat == side + "Value" : flat == "currentAverageValue" && kind != "external";
                if (value is not null || isRequired)
                {
                    result.ObjectOrNew(kind)[flat] = value ?? "0";
                }
            }
        }

        return result;
    }

    /// <summary>The inverse of <see cref="MetricToV1"/>. A metric in the form of v2, which earlier releases served, is kept.</summary>
    public static JsonNode MetricFromV1(JsonObject metric, string side)
    {
        if (Sources.Any(kind => metric.Object(kind, "target").Has("type")))
        {
            return metric.DeepClone();
        }

        JsonObject result = new() { ["type"] = metric.Text("type") };
        foreach (string kind in Sources.Where(metric.Has))
        {
            JsonObject source = result.ObjectOrNew(kind), amounts = source.ObjectOrNew(side);
            foreach ((string flat, string[] nested) in FieldsOf(kind, side).Where(f => metric[kind].Has(f.Flat)))
            {
                JsonObject holder = nested.Length == 1 ? source : source.ObjectOrNew(nested[0]);
                holder[nested[^1]] = metric[kind]![flat]!.DeepClone();
            }

            if (amounts.Has("averageValue") && amounts.Text("value") == "0")
            {
                amounts.Remove("value");
            }

            if (side == "target")
            {
                string absolute = amounts.Has("averageValue") ? "AverageValue" : "Value";
                amounts["type"] = amounts.Has("averageUtilization") ? "Utilization" : absolute;
            }
        }

        return result;
    }

    /// <summary>Writes a behavior with the names and the order of upstream's Go fields.</summary>
    public static JsonObject BehaviorToV1(JsonObject behavior)
    {
        static JsonObject Policy(JsonObject policy) =>
            new() { ["Type"] = policy.Text("type"), ["Value"] = policy.Long("value"), ["PeriodSeconds"] = policy.Long("periodSeconds") };
        static JsonObject Rules(JsonObject? rules) => new()
        {
            ["StabilizationWindowSeconds"] = rules.LongOrNull("stabilizationWindowSeconds"),
            ["SelectPolicy"] = rules.Text("selectPolicy"),
            ["Policies"] = new JsonArray([.. rules.Items("policies").Select(Policy)]),
            ["Tolerance"] = rules?["tolerance"]?.DeepClone(),
        };
        return new() { ["ScaleUp"] = Rules(behavior.Object("scaleUp")), ["ScaleDown"] = Rules(behavior.Object("scaleDown")) };
    }

    /// <summary>Reads a behavior, whose field names may begin with either case.</summary>
    public static JsonNode? BehaviorFromV1(JsonNode? node)
    {
        if (node is not JsonObject fields)
        {
            return node is JsonArray items ? new JsonArray([.. items.Select(BehaviorFromV1)]) : node?.DeepClone();
        }

        JsonObject result = [];
        foreach ((string name, JsonNode? value) in fields.Where(static f => f.Key.Length > 0))
        {
            result[char.ToLowerInvariant(name[0]) + name[1..]] = BehaviorFromV1(value);
        }

        return result;
    }

    private static (string Flat, string[] Nested)[] FieldsOf(string kind, string side)
    {
        (string, string[]) name = ("metricName", ["metric", "name"]), selector = ("selector", ["metric", "selector"]);
        (string, string[]) value = (side + "Value", [side, "value"]), average = (side + "AverageValue", [side, "averageValue"]);
        return kind switch
        {
            "object" => [("target", ["describedObject"]), name, value, selector, ("averageValue", [side, "averageValue"])],
            "pods" => [name, average, selector],
            "external" => [name, ("metricSelector", ["metric", "selector"]), value, average],
            _ => [("name", ["name"]), (side + "AverageUtilization", [side, "averageUtilization"]), average, ("container", ["container"])],
        };
    }
}
