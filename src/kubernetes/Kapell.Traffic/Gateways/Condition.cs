using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Traffic.Gateways;

/// <summary>Why an object or a part of it is refused.</summary>
/// <param name="Reason">The condition's reason, from the Gateway API where it defines one.</param>
internal sealed record Fault(string Reason, string Message)
{
    /// <summary>The field that marks the stand-in of a refused object, and has the reason.</summary>
    public const string RefusalField = "kapellRefusal";

    public static Fault? OfRefused(KubeObject item) =>
        item.Root.Has(RefusalField) ? new Fault("UnsupportedValue", item.Root.Text(RefusalField)) : null;

    public static Fault Unsupported(string what) =>
        new("UnsupportedValue", $"{what} is not supported: remove it, or use a controller that supports it");

    /// <summary>Refuses the first field that is not among the known ones, because it might restrict access.</summary>
    public static Fault? OfFields(JsonElement json, params string[] known) => json.ValueKind != JsonValueKind.Object ? null
        : json.EnumerateObject().Where(p => !known.Contains(p.Name)).Select(static p => Unsupported("the field " + p.Name))
            .FirstOrDefault();
}

/// <summary>A status condition without its generation and time.</summary>
/// <param name="IsTrue">Null for Unknown.</param>
internal sealed record Condition(string Type, bool? IsTrue, string Reason, string Message = "")
{
    private static readonly string[] OwnTypes = ["Accepted", "Programmed", "ResolvedRefs", "Conflicted", "PartiallyInvalid"];

    public static Condition Of(string type, Fault? fault) => new(type, fault is null, fault?.Reason ?? type, fault?.Message ?? "");

    /// <summary>Builds a list of conditions. Other writers' types stay, and a transition time changes only with the status.</summary>
    /// <param name="holder">The part of the present status that has the field <c>conditions</c>.</param>
    public static JsonArray Merge(JsonElement holder, IEnumerable<Condition> wanted, long generation, DateTimeOffset now)
    {
        JsonElement[] shown = [.. holder.Items("conditions")];
        JsonNode Write(Condition c)
        {
            string status = c.IsTrue switch { true => "True", false => "False", null => "Unknown" };
            string since = shown.FirstOrDefault(s => s.Text("type") == c.Type && s.Text("status") == status).Text("lastTransitionTime");
            return new JsonObject
            {
                ["type"] = c.Type,
                ["status"] = status,
                ["reason"] = c.Reason,
                ["message"] = c.Message,
                ["observedGeneration"] = generation,
                ["lastTransitionTime"] = since.Length > 0 ? since : KubeTime.Format(now),
            };
        }

        // Each condition keeps its position, or two writers would reorder the list in turns.
        List<JsonNode?> all = [.. wanted.Select(Write), .. shown.Where(static s => !OwnTypes.Contains(s.Text("type"))).Select(Copy)];
        return new JsonArray([.. all.OrderBy(c => (uint)Array.FindIndex(shown, s => s.Text("type") == (string?)c!["type"]))]);
    }

    public static JsonNode? Copy(JsonElement json) => json.ValueKind == JsonValueKind.Undefined ? null : JsonNode.Parse(json.GetRawText());
}
