using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Tables;
using Kapell.Kinds.Pods;
using Kapell.Kinds.Resources.Shared;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Apps;

/// <summary>apps/v1 DaemonSet.</summary>
internal static class DaemonSetResource
{
    private const string TemplateGeneration = "deprecated.daemonset.template.generation";

    public static ResourceDefinition Definition { get; } = new()
    {
        Group = "apps",
        Version = "v1",
        Kind = "DaemonSet",
        Plural = "daemonsets",
        Singular = "daemonset",
        ShortNames = ["ds"],
        Categories = ["all"],
        Namespaced = true,
        SchemaName = "io.k8s.api.apps.v1.DaemonSet",
        StorageKey = "daemonsets",
        SetDefaults = PodDefaults.WithTemplate(Default, "spec", "template"),
        PrepareForCreate = static (o, facts) =>
        {
            Strategies.CreateWithSpecAndStatus(o, facts);
            o["status"] = EmptyStatus();
            JsonObject annotations = o.ObjectOrNew("metadata").ObjectOrNew("annotations");
            if (!annotations.Has(TemplateGeneration) || (long.TryParse(annotations.Text(TemplateGeneration), out long given) && given < 1))
            {
                annotations[TemplateGeneration] = "1";
            }
        },
        PrepareForUpdate = static (updated, old, facts) =>
        {
            Strategies.UpdateWithSpecAndStatus(updated, old, facts);
            CountTemplates(updated, old, updated.Object("spec")?["template"].SameAs(old.Object("spec")?["template"]) == true);
        },
        Validate = WorkloadValidation.DaemonSet,
        ValidateCreate = static o => long.TryParse(o.Object("metadata", "annotations").Text(TemplateGeneration), out _) ? []
            : [FieldError.Invalid(FieldPath.New("metadata", "annotations").Key(TemplateGeneration),
                o.Object("metadata", "annotations").Text(TemplateGeneration), "must be an integer")],
        Warn = PodWarnings.Template("spec", "template"),
        ValidateUpdate = WorkloadValidation.SelectorIsImmutable,
        Subresources = [Strategies.Status("apps/v1 DaemonSet", UpdateStatus, StatusValidation.DaemonSet)],
        Columns =
        [
            Columns.Name,
            Columns.Number("Desired", "Nodes that are eligible for the pod."),
            Columns.Number("Current", "Eligible nodes that have the pod."),
            Columns.Number("Ready", "Number of nodes with a ready daemon pod."),
            Columns.Number("Up-to-date", "Number of nodes with a pod of the newest template."),
            Columns.Number("Available", "Number of nodes with an available daemon pod."),
            Columns.Text("Node Selector", "Labels a node must have for the pod to run there."),
            .. Columns.OfTemplate,
        ],
        Row = Row,
    };

    private static void UpdateStatus(JsonObject updated, JsonObject old, RequestFacts facts)
    {
        Strategies.UpdateStatus(updated, old, facts);
        CountTemplates(updated, old, isSame: true);
    }

    /// <summary>
    /// Maintains the template generation annotation, ignoring the client's value. An object stored without the annotation starts at 1.
    /// </summary>
    private static void CountTemplates(JsonObject updated, JsonObject old, bool isSame)
    {
        long before = long.TryParse(old.Object("metadata", "annotations").Text(TemplateGeneration), out long count) ? count : 1;
        updated.ObjectOrNew("metadata").ObjectOrNew("annotations")[TemplateGeneration] = (isSame ? before : before + 1).ToString(
            System.Globalization.CultureInfo.InvariantCulture);
    }

    private static JsonObject EmptyStatus() => new()
    {
        ["currentNumberScheduled"] = 0L, ["numberMisscheduled"] = 0L, ["desiredNumberScheduled"] = 0L, ["numberReady"] = 0L,
    };

    private static void Default(JsonObject o)
    {
        // Upstream's conversion adds the annotation before the owners are recorded. The strategies then set its value.
        o.ObjectOrNew("metadata").ObjectOrNew("annotations").Default(TemplateGeneration, "0");
        JsonObject spec = o.ObjectOrNew("spec");
        JsonObject strategy = spec.ObjectOrNew("updateStrategy");
        strategy.DefaultText("type", "RollingUpdate");
        if (strategy.Text("type") == "RollingUpdate")
        {
            JsonObject rolling = strategy.ObjectOrNew("rollingUpdate");
            rolling.Default("maxUnavailable", 1);
            rolling.Default("maxSurge", 0);
        }

        spec.Default("revisionHistoryLimit", 10);
        JsonObject status = o.ObjectOrNew("status");
        foreach ((string name, JsonNode? _) in EmptyStatus())
        {
            status.Default(name, 0);
        }
    }

    private static object?[] Row(JsonElement o, DateTimeOffset now)
    {
        JsonElement status = o.Get("status");
        JsonElement pod = o.Get("spec", "template", "spec");
        return
        [
            Columns.NameOf(o),
            status.Long("desiredNumberScheduled"),
            status.Long("currentNumberScheduled"),
            status.Long("numberReady"),
            status.Long("updatedNumberScheduled"),
            status.Long("numberAvailable"),
            Columns.Labels(pod.TextMap("nodeSelector")),
            HumanDuration.Age(o, now),
            Columns.ContainerNames(pod),
            Columns.ContainerImages(pod),
            Columns.LabelSelector(o.Get("spec", "selector")),
        ];
    }
}
