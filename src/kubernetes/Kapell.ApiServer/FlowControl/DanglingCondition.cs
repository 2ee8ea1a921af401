using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.ApiServer.FlowControl;

/// <summary>The condition that says whether a FlowSchema's priority level is missing. Such a schema matches no request.</summary>
/// <remarks>Kubernetes: apiserver/pkg/util/flowcontrol/apf_controller.go presyncFlowSchemaStatus</remarks>
internal static class DanglingCondition
{
    public const string Manager = "api-priority-and-fairness-config-consumer-v1";
    private const string Type = "Dangling";

    public static string LevelOf(KubeObject schema) => schema.Spec.Get("priorityLevelConfiguration").Text("name");

    /// <returns>The status to apply; null if the schema is up to date.</returns>
    public static JsonObject? StatusOf(KubeObject schema, bool hasLevel, DateTimeOffset now)
    {
        JsonObject condition = Of(LevelOf(schema), hasLevel, now);
        return schema.Status.Items("conditions").Any(c => c.Text("type") == Type && c.Text("message") == condition.Text("message")) ? null
            : new JsonObject { ["conditions"] = new JsonArray(condition) };
    }

    public static JsonObject Of(string level, bool hasLevel, DateTimeOffset now) => new()
    {
        ["type"] = Type,
        ["status"] = hasLevel ? "False" : "True",
        ["lastTransitionTime"] = KubeTime.Format(now),
        ["reason"] = hasLevel ? "Found" : "NotFound",
        ["message"] = $"This FlowSchema references the PriorityLevelConfiguration object named \"{level}\" "
            + (hasLevel ? "and it exists" : "but there is no such object"),
    };
}
