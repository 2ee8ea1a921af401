using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Kinds.Resources.Core;
using Kapell.Kinds.Views;

namespace Kapell.Kinds.Resources.Events;

/// <summary>events.k8s.io/v1 Event: the stored core events under other field names.</summary>
/// <remarks>Kubernetes: pkg/apis/events/v1/conversion.go</remarks>
internal static class EventsV1Resource
{
    private static readonly (string Stored, string Served)[] Names =
    [
        ("message", "note"),
        ("involvedObject", "regarding"),
        ("source", "deprecatedSource"),
        ("firstTimestamp", "deprecatedFirstTimestamp"),
        ("lastTimestamp", "deprecatedLastTimestamp"),
        ("count", "deprecatedCount"),
        ("reportingComponent", "reportingController"),
    ];

    public static ResourceDefinition Definition { get; } = EventResource.Definition with
    {
        Group = "events.k8s.io",
        NameRule = NameRule.Dns1123Subdomain,
        EquivalentGroups = [""],
        SchemaName = "io.k8s.api.events.v1.Event",
        SetDefaults = static obj =>
        {
            EventsV1EventView e = obj.As<EventsV1EventView>();
            e.Regarding.Json.EnsureObject();
            e.DeprecatedSource.Json.EnsureObject();
            e.DeprecatedFirstTimestamp.Json.EnsurePresent();
            e.DeprecatedLastTimestamp.Json.EnsurePresent();
            e.EventTime.Json.EnsurePresent();
        },
        SelectableFields = EventResource.Fields("regarding"),
        Check = EventValidation.Events,
        CheckCreate = EventValidation.EventsCreate,
        CheckUpdate = EventValidation.EventsUpdate,
        RawRow = ViewRow.Of<EventsV1EventView>(EventPrinter.Row),
        FromStorage = static e => Rename(e, "events.k8s.io/v1", static n => n.Stored, static n => n.Served),
        ToStorage = static e => Rename(e, "v1", static n => n.Served, static n => n.Stored),
    };

    private static void Rename(
        JsonObject e, string apiVersion, Func<(string Stored, string Served), string> from, Func<(string Stored, string Served), string> to)
    {
        e["apiVersion"] = apiVersion;
        foreach ((string, string) name in Names)
        {
            if (e.Remove(from(name), out JsonNode? value))
            {
                e[to(name)] = value;
            }
        }
    }
}
