using System.Text.Json;
using Kapell.ApiServer.Registry;
using Kapell.Kinds.Views;
using Kapell.Machinery;
using Kapell.Machinery.Views;

namespace Kapell.Kinds.Resources.Core;

/// <summary>core/v1 Event: the stored form of every event. An event expires one hour after its last write.</summary>
internal static class EventResource
{
    public static ResourceDefinition Definition { get; } = new()
    {
        Group = "",
        Version = "v1",
        Kind = "Event",
        Plural = "events",
        Singular = "event",
        ShortNames = ["ev"],
        Namespaced = true,
        NameRule = NameRule.PathSegment,
        SchemaName = "io.k8s.api.core.v1.Event",
        StorageKey = "events",
        EquivalentGroups = ["events.k8s.io"],
        TimeToLive = TimeSpan.FromHours(1),
        CreateOnUpdate = true,
        SetDefaults = Default,
        Check = EventValidation.Core,
        SelectableFields = Fields("involvedObject"),
        Columns = EventColumns,
        RawRow = ViewRow.Of<EventView>(EventPrinter.Row),
    };

    public static IReadOnlyList<PrinterColumn> EventColumns =>
    [
        Columns.Text("Last Seen", "When the event was last seen."),
        Columns.Text("Type", "Normal or Warning."),
        Columns.Text("Reason", "Why the action was taken."),
        Columns.Text("Object", "The object the event is about."),
        Columns.Text("Subobject", "The part of the object the event is about.", 1),
        Columns.Text("Source", "The component that reported the event.", 1),
        Columns.Text("Message", "What happened."),
        Columns.Text("First Seen", "When the event was first seen.", 1),
        Columns.Text("Count", "How often the event was seen.", 1),
        new("Name", "string", "Name of the event.", 1, "name"),
    ];

    /// <summary>The selectable fields of events. <c>about</c> is involvedObject in core/v1 and regarding in events.k8s.io.</summary>
    public static IReadOnlyDictionary<string, Func<JsonElement, string>> Fields(string about)
    {
        Dictionary<string, Func<JsonElement, string>> fields = new(StringComparer.Ordinal)
        {
            ["reason"] = static o => o.Text("reason"),
            ["reportingComponent"] = static o => o.Text("reportingComponent") is { Length: > 0 } c ? c : o.Text("reportingController"),
            ["type"] = static o => o.Text("type"),
        };
        foreach (string name in new[] { "kind", "namespace", "name", "uid", "apiVersion", "resourceVersion", "fieldPath" })
        {
            fields[about + "." + name] = o => o.Get(about).Text(name);
        }

        if (about == "involvedObject")
        {
            // Old-style events name their component in source, newer ones in reportingComponent.
            // Kubernetes: pkg/registry/core/event/strategy.go ToSelectableFields
            fields["source"] = static o => o.Get("source").Text("component") is { Length: > 0 } c ? c : o.Text("reportingComponent");
        }
        else
        {
            fields["reportingController"] = fields["reportingComponent"];
            fields.Remove("reportingComponent");
        }

        return fields;
    }

    private static void Default(IndexedObject obj)
    {
        // Upstream always serializes these fields, even when they are empty.
        EventView e = obj.As<EventView>();
        e.InvolvedObject.Json.EnsureObject();
        e.Source.Json.EnsureObject();
        e.FirstTimestamp.Json.EnsurePresent();
        e.LastTimestamp.Json.EnsurePresent();
        e.EventTime.Json.EnsurePresent();
        e.ReportingComponent.Default("");
        e.ReportingInstance.Default("");
    }
}
