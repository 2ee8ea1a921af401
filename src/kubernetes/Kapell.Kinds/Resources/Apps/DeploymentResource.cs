using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Kinds.Pods;
using Kapell.Kinds.Resources.Shared;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Apps;

/// <summary>apps/v1 Deployment.</summary>
internal static class DeploymentResource
{
    public static ResourceDefinition Definition { get; } = new()
    {
        Group = "apps",
        Version = "v1",
        Kind = "Deployment",
        Plural = "deployments",
        Singular = "deployment",
        ShortNames = ["deploy"],
        Categories = ["all"],
        Namespaced = true,
        SchemaName = "io.k8s.api.apps.v1.Deployment",
        StorageKey = "deployments",
        Default = Default,
        PrepareForCreate = Strategies.CreateWithStatus(static () => new JsonObject()),
        PrepareForUpdate = PrepareForUpdate,
        Validate = WorkloadValidation.Deployment,
        Warnings = PodWarnings.Template("spec", "template"),
        ValidateUpdate = WorkloadValidation.SelectorIsImmutable,
        Subresources = [ScaleView.Subresource,
            Strategies.Status("apps/v1 Deployment", Strategies.UpdateStatusKeepingLabels, StatusValidation.Deployment, ["labels"])],
        Columns =
        [
            Columns.Name,
            Columns.Text("Ready", "Ready pods out of the desired ones."),
            Columns.Number("Up-to-date", "Number of pods of the newest template."),
            Columns.Number("Available", "Number of available pods."),
            .. Columns.OfTemplate,
        ],
        Row = Row,
    };

    private static void Default(JsonObject o)
    {
        JsonObject spec = o.ObjectOrNew("spec");
        spec.Default("replicas", 1);
        spec.Default("revisionHistoryLimit", 10);
        spec.Default("progressDeadlineSeconds", 600);
        JsonObject strategy = spec.ObjectOrNew("strategy");
        strategy.DefaultText("type", "RollingUpdate");
        if (strategy.Text("type") == "RollingUpdate")
        {
            JsonObject rolling = strategy.ObjectOrNew("rollingUpdate");
            rolling.Default("maxUnavailable", "25%");
            rolling.Default("maxSurge", "25%");
        }

        PodDefaults.Template(spec);
        o.ObjectOrNew("status");
    }

    private static void PrepareForUpdate(JsonObject updated, JsonObject old, RequestFacts facts)
    {
        // Changed annotations also raise the generation, because the controller copies them to the ReplicaSets.
        // Kubernetes: pkg/registry/apps/deployment/strategy.go
        updated.TakeFrom("status", old);
        bool same = updated["spec"].SameAs(old["spec"])
            && (updated.Object("metadata").Object("annotations") ?? []).SameAs(old.Object("metadata").Object("annotations") ?? []);
        Strategies.CountGeneration(updated, old, same);
    }

    private static object?[] Row(JsonElement o, DateTimeOffset now)
    {
        JsonElement spec = o.Get("spec");
        JsonElement status = o.Get("status");
        return
        [
            Columns.NameOf(o),
            $"{status.Long("readyReplicas")}/{spec.Long("replicas")}",
            status.Long("updatedReplicas"),
            status.Long("availableReplicas"),
            .. Columns.CellsOfTemplate(o, now),
        ];
    }
}
