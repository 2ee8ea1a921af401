using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Tables;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.FlowControl;

/// <summary>flowcontrol.apiserver.k8s.io/v1: FlowSchemas and priority levels of API Priority and Fairness (KEP-1040).</summary>
internal static class FlowResources
{
    private const string Group = "flowcontrol.apiserver.k8s.io";
    private const string Types = "io.k8s.api.flowcontrol.v1.";

    public static ResourceDefinition Schemas { get; } = new()
    {
        Group = Group, Version = "v1", Kind = "FlowSchema", Plural = "flowschemas", Singular = "flowschema", Namespaced = false,
        SchemaName = Types + "FlowSchema",
        StorageKey = "flowschemas", Default = static o =>
        {
            // A matchingPrecedence of 0 means unset.
            if (o.ObjectOrNew("spec").Long("matchingPrecedence") == 0)
            {
                o.ObjectOrNew("spec")["matchingPrecedence"] = 1000L;
            }
        },
        BeforeCreate = Strategies.CreateWithStatus(static () => []), PrepareForUpdate = Strategies.UpdateWithSpecAndStatus,
        Validate = FlowValidation.Schema,
        ValidateUpdate = FlowValidation.MandatoryUpdate,
        Subresources = [Strategies.OnlyStatus($"{Group}/v1 FlowSchema", FlowValidation.Status)],
        Columns =
        [
            Columns.Name, Columns.Text("PriorityLevel", "The priority level of matching requests."),
            Columns.Number("MatchingPrecedence", "Of all matching schemas, the one with the lowest value applies."),
            Columns.Text("DistinguisherMethod", "How matching requests are divided into flows."), Columns.Age,
            Columns.Text("MissingPL", "Whether the referenced priority level is missing."),
        ],
        Row = static (o, now) =>
        [
            Columns.NameOf(o), o.Get("spec", "priorityLevelConfiguration").Text("name"), o.Get("spec").Long("matchingPrecedence"),
            Columns.OrNone(o.Get("spec", "distinguisherMethod").Text("type")), HumanDuration.Age(o, now), Dangling(o),
        ],
    };

    public static ResourceDefinition Levels { get; } = new()
    {
        Group = Group, Version = "v1", Kind = "PriorityLevelConfiguration", Plural = "prioritylevelconfigurations",
        Singular = "prioritylevelconfiguration", Namespaced = false,
        SchemaName = Types + "PriorityLevelConfiguration", StorageKey = "prioritylevelconfigurations", Default = DefaultLevel,
        BeforeCreate = Strategies.CreateWithStatus(static () => []), PrepareForUpdate = Strategies.UpdateWithSpecAndStatus,
        Validate = FlowValidation.Level,
        ValidateUpdate = FlowValidation.MandatoryUpdate,
        Subresources = [Strategies.OnlyStatus($"{Group}/v1 PriorityLevelConfiguration", FlowValidation.Status)],
        Columns =
        [
            Columns.Name, Columns.Text("Type", "Exempt or Limited."),
            Columns.Text("NominalConcurrencyShares", "The level's share of the server's concurrency limit."),
            Columns.Text("Queues", "Number of queues of the priority level."),
            Columns.Text("HandSize", "Number of queues that one flow may use."),
            Columns.Text("QueueLengthLimit", "Maximum number of waiting requests per queue."), Columns.Age,
        ],
        Row = static (o, now) =>
        [
            Columns.NameOf(o), o.Get("spec").Text("type"),
            Number(o.Get("spec", o.Get("spec").Text("type") == "Exempt" ? "exempt" : "limited"), "nominalConcurrencyShares"),
            Number(Queuing(o), "queues"), Number(Queuing(o), "handSize"), Number(Queuing(o), "queueLengthLimit"), HumanDuration.Age(o, now),
        ],
    };

    private static JsonElement Queuing(JsonElement level) => level.Get("spec", "limited").Get("limitResponse", "queuing");

    private static string Number(JsonElement o, string name) =>
        o.Has(name) ? o.Long(name).ToString(System.Globalization.CultureInfo.InvariantCulture) : "<none>";

    private static string Dangling(JsonElement schema)
    {
        JsonElement condition = schema.Get("status").Items("conditions").FirstOrDefault(static c => c.Text("type") == "Dangling");
        return condition.ValueKind == JsonValueKind.Object ? condition.Text("status") : "?";
    }

    private static void DefaultLevel(JsonObject level)
    {
        JsonObject spec = level.ObjectOrNew("spec");
        if (spec.Text("type") == "Exempt")
        {
            JsonObject exempt = spec.ObjectOrNew("exempt");
            exempt.Default("nominalConcurrencyShares", 0L);
            exempt.Default("lendablePercent", 0L);
        }
        else if (spec.Object("limited") is { } limited)
        {
            limited.Default("nominalConcurrencyShares", 30L);
            limited.Default("lendablePercent", 0L);
            if (limited.Object("limitResponse", "queuing") is { } queuing)
            {
                foreach ((string field, long usual) in ((string, long)[])[("queues", 64), ("handSize", 8), ("queueLengthLimit", 50)])
                {
                    // Upstream stores these fields as plain numbers, so 0 means that they are not set.
                    if (queuing.Long(field) == 0)
                    {
                        queuing[field] = usual;
                    }
                }
            }
        }
    }
}
