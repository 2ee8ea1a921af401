using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Tables;
using Kapell.Kinds.Pods;
using Kapell.Kinds.Resources.Apps;
using Kapell.Kinds.Resources.Shared;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Core;

/// <summary>core/v1 PodTemplate and ReplicationController.</summary>
internal static class TemplateResources
{
    private static readonly FieldPath Spec = FieldPath.New("spec");

    public static ResourceDefinition PodTemplate { get; } = new()
    {
        Group = "",
        Version = "v1",
        Kind = "PodTemplate",
        Plural = "podtemplates",
        Singular = "podtemplate",
        Namespaced = true,
        SchemaName = "io.k8s.api.core.v1.PodTemplate",
        StorageKey = "podtemplates",
        ReturnDeletedObject = true,
        SetDefaults = PodDefaults.WithTemplate(others: null, "template"),
        PrepareForCreate = static (o, _) => o.ObjectOrNew("metadata")["generation"] = 1L,
        PrepareForUpdate = static (updated, old,
            _) => Strategies.CountGeneration(updated, old, updated["template"].SameAs(old["template"])),
        Warn = PodWarnings.Template("template"),
        Validate = static o =>
        {
            List<FieldError> errors = [];
            PodTemplateValidation.Validate(errors, o.Object("template"), FieldPath.New("template"));
            return errors;
        },
        Columns =
        [
            Columns.Name,
            Columns.Text("Containers", "The template's containers."),
            Columns.Text("Images", "The template's images."),
            Columns.Text("Pod Labels", "Labels that its pods get."),
        ],
        Row = static (o, _) =>
        [
            Columns.NameOf(o), Columns.ContainerNames(o.Get("template", "spec")), Columns.ContainerImages(o.Get("template", "spec")),
            Columns.Labels(o.Get("template", "metadata").TextMap("labels")),
        ],
    };

    public static ResourceDefinition ReplicationController { get; } = new()
    {
        Group = "",
        Version = "v1",
        Kind = "ReplicationController",
        Plural = "replicationcontrollers",
        Singular = "replicationcontroller",
        ShortNames = ["rc"],
        Categories = ["all"],
        Namespaced = true,
        SchemaName = "io.k8s.api.core.v1.ReplicationController",
        StorageKey = "controllers",
        SetDefaults = PodDefaults.WithTemplate(ControllerDefault, "spec", "template"),
        BeforeCreate = Strategies.CreateWithStatus(static () => new JsonObject { ["replicas"] = 0L }),
        PrepareForUpdate = Strategies.UpdateWithSpecAndStatus,
        Validate = ValidateController,
        Warn = PodWarnings.Template("spec", "template"),
        OrphansDependents = true,
        Subresources = [ScaleView.Subresource, Strategies.Status("v1 ReplicationController", validate: StatusValidation.ReplicaSet)],
        SelectableFields = ReplicaSetResource.Replicas,
        Columns = ReplicaSetResource.Counted,
        Row = static (o, now) =>
        {
            JsonElement pod = o.Get("spec", "template", "spec");
            return
            [
                Columns.NameOf(o), o.Get("spec").Long("replicas"), o.Get("status").Long("replicas"), o.Get("status").Long("readyReplicas"),
                HumanDuration.Age(o, now), Columns.ContainerNames(pod), Columns.ContainerImages(pod),
                Columns.Labels(o.Get("spec").TextMap("selector")),
            ];
        },
    };

    private static void ControllerDefault(JsonObject o)
    {
        JsonObject spec = o.ObjectOrNew("spec");
        if (spec.Object("template", "metadata", "labels") is { Count: > 0 } labels)
        {
            if (spec.Object("selector") is not { Count: > 0 })
            {
                spec["selector"] = labels.DeepClone();
            }

            if (o.Object("metadata").Object("labels") is not { Count: > 0 })
            {
                o.ObjectOrNew("metadata")["labels"] = labels.DeepClone();
            }
        }

        spec.Default("replicas", 1);
        o.ObjectOrNew("status").Default("replicas", 0);
    }

    private static List<FieldError> ValidateController(JsonObject o)
    {
        List<FieldError> errors = [];
        JsonObject? spec = o.Object("spec");
        Validating.NotNegativeNumber(errors, Spec, spec, "minReadySeconds");
        JsonObject selector = spec.Object("selector") ?? [];
        if (selector.Count == 0)
        {
            errors.Add(FieldError.Required(Spec.Child("selector"), ""));
        }

        Validating.NotNegativeNumber(errors, Spec, spec, "replicas");
        FieldPath path = Spec.Child("template");
        if (spec.Object("template") is not { } template)
        {
            errors.Add(FieldError.Required(path, ""));
            return errors;
        }

        JsonObject? labels = template.Object("metadata", "labels");
        if (selector.Any(s => !s.Value.SameAs(labels?[s.Key])))
        {
            errors.Add(FieldError.Invalid(path.Child("metadata", "labels"), labels, "`selector` does not match template `labels`"));
        }

        PodTemplateValidation.Validate(errors, template, path);
        if (template.Object("spec").Text("restartPolicy") is not ("Always" or ""))
        {
            errors.Add(FieldError.NotSupported(path.Child("spec", "restartPolicy"), template.Object("spec").Text("restartPolicy"),
                ["Always"]));
        }

        if (template.Object("spec").Has("activeDeadlineSeconds"))
        {
            errors.Add(FieldError.Forbidden(
                path.Child("spec", "activeDeadlineSeconds"), "activeDeadlineSeconds in ReplicationController is not Supported"));
        }

        return errors;
    }
}
