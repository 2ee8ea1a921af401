using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Tables;
using Kapell.Kinds.Pods;
using Kapell.Kinds.Resources.Shared;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Apps;

/// <summary>apps/v1 StatefulSet.</summary>
internal static class StatefulSetResource
{
    public static ResourceDefinition Definition { get; } = new()
    {
        Group = "apps",
        Version = "v1",
        Kind = "StatefulSet",
        Plural = "statefulsets",
        Singular = "statefulset",
        ShortNames = ["sts"],
        Categories = ["all"],
        Namespaced = true,
        SchemaName = "io.k8s.api.apps.v1.StatefulSet",
        StorageKey = "statefulsets",
        NameRule = NameRule.Dns1123Label,
        SetDefaults = PodDefaults.WithTemplate(Default, "spec", "template"),
        BeforeCreate = Strategies.CreateWithStatus(static () => new JsonObject { ["replicas"] = 0L, ["availableReplicas"] = 0L }),
        PrepareForUpdate = Strategies.UpdateWithSpecAndStatus,
        ValidateCreate = static o =>
        {
            List<FieldError> errors = [];
            int i = 0;
            foreach (JsonObject claim in o.Object("spec").Items("volumeClaimTemplates"))
            {
                ClaimSpecValidation.Validate(errors, claim.Object("spec"),
                    FieldPath.New("spec", "volumeClaimTemplates").Index(i++).Child("spec"));
            }

            return errors;
        },
        Validate = WorkloadValidation.StatefulSet,
        Warn = PodWarnings.Template("spec", "template"),
        ValidateUpdate = WorkloadValidation.StatefulSetUpdate,
        Subresources = [ScaleView.Subresource, Strategies.CountedStatus("apps/v1 StatefulSet", StatusValidation.StatefulSet)],
        Columns =
        [
            Columns.Name,
            Columns.Text("Ready", "Ready pods out of the desired ones."),
            Columns.Age,
            Columns.Containers,
            Columns.Images,
        ],
        Row = static (o, now) =>
        [
            Columns.NameOf(o),
            $"{o.Get("status").Long("readyReplicas")}/{o.Get("spec").Long("replicas")}",
            HumanDuration.Age(o, now),
            Columns.ContainerNames(o.Get("spec", "template", "spec")),
            Columns.ContainerImages(o.Get("spec", "template", "spec")),
        ],
    };

    private static void Default(JsonObject o)
    {
        JsonObject spec = o.ObjectOrNew("spec");
        spec.Object("ordinals")?.Default("start", 0L);
        spec.DefaultText("podManagementPolicy", "OrderedReady");
        JsonObject strategy = spec.ObjectOrNew("updateStrategy");
        if (strategy.Text("type").Length == 0)
        {
            strategy["type"] = "RollingUpdate";
            strategy.ObjectOrNew("rollingUpdate");
        }

        if (strategy.Text("type") == "RollingUpdate" && strategy.Object("rollingUpdate") is { } rolling)
        {
            rolling.Default("partition", 0);
            rolling.Default("maxUnavailable", 1);
        }

        JsonObject retention = spec.ObjectOrNew("persistentVolumeClaimRetentionPolicy");
        retention.DefaultText("whenDeleted", "Retain");
        retention.DefaultText("whenScaled", "Retain");
        spec.Default("replicas", 1);
        spec.Default("revisionHistoryLimit", 10);
        foreach (JsonObject claim in spec.Items("volumeClaimTemplates"))
        {
            claim["apiVersion"] = "v1";
            claim["kind"] = "PersistentVolumeClaim";
            VolumeDefaults.ClaimSpec(claim.ObjectOrNew("spec"));
            claim.ObjectOrNew("status").DefaultText("phase", "Pending");
        }

        o.ObjectOrNew("status").Default("replicas", 0);
        o["status"]!.AsObject().Default("availableReplicas", 0);
    }
}
