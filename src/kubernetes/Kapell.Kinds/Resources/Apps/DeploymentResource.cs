using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Kinds.Pods;
using Kapell.Kinds.Resources.Shared;
using Kapell.Kinds.Views;
using Kapell.Machinery;
using Kapell.Machinery.Views;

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
        SetDefaults = Default,
        BeforeCreate = Strategies.CreateWithStatus(static () => new JsonObject()),
        BeforeUpdate = PrepareForUpdate,
        Validate = WorkloadValidation.Deployment,
        Warn = PodWarnings.Template("spec", "template"),
        ValidateUpdate = WorkloadValidation.SelectorIsImmutable,
        Subresources =
        [
            ScaleView.Subresource,
            Strategies.CountedStatus("apps/v1 Deployment", StatusValidation.Deployment) with
            {
                BeforeUpdate = UpdateStatus,
                KeptMetadata = ["labels"],
            },
        ],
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

    private static void Default(IndexedObject deployment)
    {
        DeploymentSpecView spec = deployment.As<DeploymentView>().Spec;
        spec.Replicas.Default(1);
        spec.RevisionHistoryLimit.Default(10);
        spec.ProgressDeadlineSeconds.Default(600);
        spec.Strategy.Type.DefaultIfEmpty("RollingUpdate");
        if (spec.Strategy.Type == "RollingUpdate")
        {
            new TextView(spec.Strategy.RollingUpdate.MaxUnavailable).Default("25%");
            new TextView(spec.Strategy.RollingUpdate.MaxSurge).Default("25%");
        }

        PodDefaults.Template(spec.Template);
        deployment.As<DeploymentView>().Status.Json.EnsureObject();
    }

    private static void UpdateStatus(IndexedObject updated, IndexedObject old, RequestFacts facts)
    {
        Strategies.KeepSpec(updated, old, facts);
        updated.Metadata.Labels.Json.Take(old.Metadata.Labels);
    }

    private static void PrepareForUpdate(IndexedObject updated, IndexedObject old, RequestFacts facts)
    {
        // Changed annotations also raise the generation, because the controller copies them to the ReplicaSets.
        // Kubernetes: pkg/registry/apps/deployment/strategy.go
        DeploymentView now = updated.As<DeploymentView>(), before = old.As<DeploymentView>();
        now.Status.Json.Take(before.Status);
        bool same = now.Spec.Json.SameAs(before.Spec)
            && ViewEquality.HaveEqualFields(now.Metadata.Annotations, before.Metadata.Annotations, isSemantic: true);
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
