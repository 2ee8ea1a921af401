using System.Text.Json.Nodes;
using Kapell.Kinds.Pods;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Apps;

/// <summary>Validates Deployments, ReplicaSets, DaemonSets and StatefulSets.</summary>
/// <remarks>Kubernetes: pkg/apis/apps/validation</remarks>
internal static class WorkloadValidation
{
    private const string RollingUpdate = "RollingUpdate";
    private static readonly FieldPath Spec = FieldPath.New("spec");

    public static List<FieldError> Deployment(JsonObject o)
    {
        List<FieldError> errors = [];
        JsonObject? spec = o.Object("spec");
        Validating.NotNegativeNumber(errors, Spec, spec, "replicas");
        SelectorAndTemplate(errors, spec, "deployment", "ReplicaSet");
        DeploymentStrategy(errors, Spec.Child("strategy"), spec.Object("strategy"));
        Validating.NotNegativeNumber(errors, Spec, spec, "minReadySeconds");
        Validating.NotNegativeNumber(errors, Spec, spec, "revisionHistoryLimit");
        Validating.NotNegativeNumber(errors, Spec, spec, "progressDeadlineSeconds");
        if (spec.LongOrNull("progressDeadlineSeconds") is { } deadline && deadline <= spec.Long("minReadySeconds"))
        {
            errors.Add(FieldError.Invalid(Spec.Child("progressDeadlineSeconds"), deadline, "must be greater than minReadySeconds"));
        }

        return errors;
    }

    public static List<FieldError> ReplicaSet(JsonObject o)
    {
        List<FieldError> errors = [];
        JsonObject? spec = o.Object("spec");
        Validating.NotNegativeNumber(errors, Spec, spec, "replicas");
        Validating.NotNegativeNumber(errors, Spec, spec, "minReadySeconds");
        // Upstream's message says "deployment" for a ReplicaSet too.
        SelectorAndTemplate(errors, spec, "deployment", "ReplicaSet");
        return errors;
    }

    public static List<FieldError> DaemonSet(JsonObject o)
    {
        List<FieldError> errors = [];
        JsonObject? spec = o.Object("spec");
        errors.AddRange(ObjectMetaValidation.ValidateLabelSelector(spec.Object("selector"), Spec.Child("selector")));
        JsonObject? template = spec.Object("template");
        Validating.SelectorMatches(errors, Spec.Child("template", "metadata", "labels"), spec.Object("selector"),
            template.Object("metadata", "labels"));
        if (spec.Object("selector") is { } selector && Validating.IsEmptySelector(selector))
        {
            errors.Add(FieldError.Invalid(Spec.Child("selector"), selector, "empty selector is invalid for daemonset"));
        }

        Template(errors, template, "DaemonSet");
        Validating.NotNegativeNumber(errors, Spec, spec, "minReadySeconds");
        DaemonSetStrategy(errors, Spec.Child("updateStrategy"), spec.Object("updateStrategy"));
        Validating.NotNegativeNumber(errors, Spec, spec, "revisionHistoryLimit");
        return errors;
    }

    public static List<FieldError> StatefulSet(JsonObject o)
    {
        List<FieldError> errors = [];
        JsonObject? spec = o.Object("spec");
        string policy = spec.Text("podManagementPolicy");
        if (policy is not ("OrderedReady" or "Parallel"))
        {
            errors.Add(FieldError.Invalid(Spec.Child("podManagementPolicy"), policy, "must be 'OrderedReady' or 'Parallel'"));
        }

        StatefulSetStrategy(errors, Spec.Child("updateStrategy"), spec.Object("updateStrategy"));
        FieldPath retentionPath = Spec.Child("persistentVolumeClaimRetentionPolicy");
        foreach (string when in new[] { "whenDeleted", "whenScaled" })
        {
            Validating.OneOf(errors, retentionPath.Child(when), spec.Object("persistentVolumeClaimRetentionPolicy").Text(when), "Delete",
                "Retain");
        }

        Validating.NotNegativeNumber(errors, Spec, spec, "replicas");
        Validating.NotNegativeNumber(errors, Spec, spec, "minReadySeconds");
        Validating.NotNegativeNumber(errors, Spec.Child("ordinals"), spec.Object("ordinals"), "start");
        if (spec.Text("serviceName") is { Length: > 0 } service)
        {
            Validating.Messages(errors, Spec.Child("serviceName"), service, Names.IsDns1123Label(service));
        }

        SelectorAndTemplate(errors, TemplateAsPodsGetIt(spec), "statefulset", "StatefulSet");
        return errors;
    }

    public static List<FieldError> StatefulSetUpdate(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = [];
        foreach (string field in (string[])["selector", "volumeClaimTemplates", "serviceName", "podManagementPolicy"])
        {
            Validating.Immutable(errors, Spec.Child(field), updated.Object("spec")?[field], old.Object("spec")?[field]);
        }

        return errors;
    }

    public static List<FieldError> SelectorIsImmutable(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = [];
        Validating.Immutable(errors, Spec.Child("selector"), updated.Object("spec")?["selector"], old.Object("spec")?["selector"]);
        return errors;
    }

    /// <summary>
    /// Returns the spec to validate: the StatefulSet controller adds a volume per claim template and overwrites hostname and subdomain, so
    /// the template's own values for these are not checked.
    /// </summary>
    /// <remarks>Kubernetes: pkg/apis/apps/validation volumesToAddForTemplates</remarks>
    private static JsonObject? TemplateAsPodsGetIt(JsonObject? spec)
    {
        if (spec.Object("template", "spec") is null)
        {
            return spec;
        }

        JsonObject copy = spec!.DeepClone().AsObject();
        JsonObject pod = copy.Object("template", "spec")!;
        pod.Remove("subdomain");
        pod.Remove("hostname");
        string[] claims = [.. spec.Items("volumeClaimTemplates").Select(c => c.Object("metadata").Text("name")).Distinct()];
        if (claims.Length > 0)
        {
            pod["volumes"] = new JsonArray(
            [
                .. claims.Select(c => new JsonObject { ["name"] = c, ["persistentVolumeClaim"] = new JsonObject { ["claimName"] = c } }),
                .. pod.Items("volumes").Where(v => !claims.Contains(v.Text("name"))).Select(v => v.DeepClone()),
            ]);
        }

        return copy;
    }

    private static void SelectorAndTemplate(List<FieldError> errors, JsonObject? spec, string emptyOf, string templateOf)
    {
        JsonObject? selector = spec.Object("selector");
        if (selector is null)
        {
            errors.Add(FieldError.Required(Spec.Child("selector"), ""));
        }
        else
        {
            errors.AddRange(ObjectMetaValidation.ValidateLabelSelector(selector, Spec.Child("selector")));
            if (Validating.IsEmptySelector(selector))
            {
                errors.Add(FieldError.Invalid(Spec.Child("selector"), selector, $"empty selector is invalid for {emptyOf}"));
            }
        }

        if (!Validating.TrySelector(selector, out LabelSelector parsed))
        {
            errors.Add(FieldError.Invalid(Spec.Child("selector"), selector, "invalid label selector"));
            return;
        }

        JsonObject? template = spec.Object("template");
        if (!parsed.IsEverything)
        {
            Validating.SelectorMatches(errors, Spec.Child("template", "metadata", "labels"), selector,
                template.Object("metadata", "labels"));
        }

        Template(errors, template, templateOf);
    }

    /// <summary>Validates the template of long-running pods: restartPolicy Always, and no activeDeadlineSeconds.</summary>
    private static void Template(List<FieldError> errors, JsonObject? template, string kind)
    {
        FieldPath path = Spec.Child("template");
        PodTemplateValidation.Validate(errors, template, path);
        JsonObject? pod = template.Object("spec");
        // An unknown restart policy has already been reported by the pod spec validation.
        if (pod.Text("restartPolicy") is "OnFailure" or "Never")
        {
            errors.Add(FieldError.NotSupported(path.Child("spec", "restartPolicy"), pod.Text("restartPolicy"), ["Always"]));
        }

        if (pod.Has("activeDeadlineSeconds"))
        {
            errors.Add(FieldError.Forbidden(path.Child("spec", "activeDeadlineSeconds"),
                $"activeDeadlineSeconds in {kind} is not Supported"));
        }
    }

    private static void DeploymentStrategy(List<FieldError> errors, FieldPath path, JsonObject? strategy)
    {
        JsonObject? rolling = strategy.Object("rollingUpdate");
        switch (strategy.Text("type"))
        {
            case "Recreate" when rolling is not null:
                errors.Add(FieldError.Forbidden(path.Child("rollingUpdate"), "may not be specified when strategy `type` is 'Recreate'"));
                break;
            case "Recreate":
                break;
            case RollingUpdate:
                FieldPath rollingPath = path.Child("rollingUpdate");
                Validating.NotNegativeIntOrPercent(errors, rollingPath.Child("maxUnavailable"), rolling?["maxUnavailable"]);
                Validating.NotNegativeIntOrPercent(errors, rollingPath.Child("maxSurge"), rolling?["maxSurge"]);
                if (Validating.IntOrPercentValue(rolling?["maxUnavailable"]) == 0
                    && Validating.IntOrPercentValue(rolling?["maxSurge"]) == 0)
                {
                    errors.Add(FieldError.Invalid(rollingPath.Child("maxUnavailable"), rolling?["maxUnavailable"],
                        "may not be 0 when `maxSurge` is 0"));
                }

                Validating.NotOver100Percent(errors, rollingPath.Child("maxUnavailable"), rolling?["maxUnavailable"]);
                break;
            case var other:
                errors.Add(FieldError.NotSupported(path.Child("type"), other, ["Recreate", RollingUpdate]));
                break;
        }
    }

    private static void DaemonSetStrategy(List<FieldError> errors, FieldPath path, JsonObject? strategy)
    {
        string type = strategy.Text("type");
        if (type is not (RollingUpdate or "OnDelete"))
        {
            errors.Add(FieldError.NotSupported(path.Child("type"), type, [RollingUpdate, "OnDelete"]));
        }

        if (type != RollingUpdate)
        {
            return;
        }

        FieldPath rollingPath = path.Child("rollingUpdate");
        if (strategy.Object("rollingUpdate") is not { } rolling)
        {
            errors.Add(FieldError.Required(rollingPath, ""));
            return;
        }

        foreach (string field in new[] { "maxUnavailable", "maxSurge" })
        {
            Validating.NotNegativeIntOrPercent(errors, rollingPath.Child(field), rolling[field]);
            Validating.NotOver100Percent(errors, rollingPath.Child(field), rolling[field]);
        }

        bool unavailable = Validating.IntOrPercentValue(rolling["maxUnavailable"]) > 0;
        bool surge = Validating.IntOrPercentValue(rolling["maxSurge"]) > 0;
        if (unavailable && surge)
        {
            errors.Add(FieldError.Invalid(rollingPath.Child("maxSurge"), rolling["maxSurge"],
                "may not be set when maxUnavailable is non-zero"));
        }
        else if (!unavailable && !surge)
        {
            errors.Add(FieldError.Required(rollingPath.Child("maxUnavailable"), "cannot be 0 when maxSurge is 0"));
        }
    }

    private static void StatefulSetStrategy(List<FieldError> errors, FieldPath path, JsonObject? strategy)
    {
        JsonObject? rolling = strategy.Object("rollingUpdate");
        switch (strategy.Text("type"))
        {
            case "OnDelete" when rolling is not null:
                errors.Add(FieldError.Invalid(path.Child("rollingUpdate"), rolling, "only allowed for updateStrategy 'RollingUpdate'"));
                break;
            case "OnDelete":
                break;
            case RollingUpdate:
                Validating.NotNegativeNumber(errors, path.Child("rollingUpdate"), rolling, "partition");
                if (rolling?["maxUnavailable"] is { } unavailable)
                {
                    FieldPath at = path.Child("rollingUpdate", "maxUnavailable");
                    Validating.NotNegativeIntOrPercent(errors, at, unavailable);
                    if (Validating.IntOrPercentValue(unavailable) == 0)
                    {
                        errors.Add(FieldError.Invalid(at, unavailable, "cannot be 0"));
                    }

                    Validating.NotOver100Percent(errors, at, unavailable);
                }

                break;
            default:
                errors.Add(FieldError.Invalid(path, strategy, "must be 'RollingUpdate' or 'OnDelete'"));
                break;
        }
    }
}
