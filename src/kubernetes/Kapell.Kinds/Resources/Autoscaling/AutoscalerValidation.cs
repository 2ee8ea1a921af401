using System.Text.Json.Nodes;
using Kapell.Kinds.Pods;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Autoscaling;

/// <summary>Validates HorizontalPodAutoscalers.</summary>
/// <remarks>Kubernetes: pkg/apis/autoscaling/validation</remarks>
internal static class AutoscalerValidation
{
    private const long WindowMax = 3600;
    private const long PeriodMax = 1800;
    private static readonly FieldPath Spec = FieldPath.New("spec");

    // The order is upstream's: if a metric sets several sources, only the first is validated.
    private static readonly string[] Sources = ["object", "external", "pods", "resource", "containerResource"];

    public static List<FieldError> Validate(JsonObject o)
    {
        List<FieldError> errors = [];
        JsonObject? spec = o.Object("spec");
        long max = spec.Long("maxReplicas");
        Validating.NotNegativeNumber(errors, Spec, spec, "minReplicas");
        if (max < 1)
        {
            errors.Add(max == 0 ? FieldError.Required(Spec.Child("maxReplicas"), "")
                : FieldError.Invalid(Spec.Child("maxReplicas"), max, "must be greater than or equal to 1"));
        }

        if (spec.LongOrNull("minReplicas") > max)
        {
            errors.Add(FieldError.Invalid(Spec.Child("maxReplicas"), max, "must be greater than or equal to `minReplicas`"));
        }

        Reference(errors, Spec.Child("scaleTargetRef"), spec.Object("scaleTargetRef"), isScaled: true);
        int i = 0;
        foreach (JsonObject metric in spec.Items("metrics"))
        {
            Metric(errors, metric, Spec.Child("metrics").Index(i++));
        }

        // Resource, ContainerResource and Pods metrics are measured on pods, so they cannot trigger a scale-up from zero.
        if (spec.LongOrNull("minReplicas") == 0 && !spec.Items("metrics").Any(static m => m.Text("type") is "Object" or "External"))
        {
            errors.Add(FieldError.Forbidden(Spec.Child("metrics"),
                "must specify at least one Object or External metric to support scaling to zero replicas"));
        }

        foreach (string direction in new[] { "scaleUp", "scaleDown" })
        {
            if (spec.Object("behavior", direction) is { } rules)
            {
                Rules(errors, rules, Spec.Child("behavior", direction));
            }
        }

        return errors;
    }

    /// <param name="isScaled">True for scaleTargetRef, where ReplicationController is the only kind allowed in the core group.</param>
    private static void Reference(List<FieldError> errors, FieldPath path, JsonObject? reference, bool isScaled)
    {
        Validating.PathSegment(errors, path, reference, "kind");
        Validating.PathSegment(errors, path, reference, "name");
        string version = reference.Text("apiVersion");
        if (version.Count(static c => c == '/') > 1)
        {
            errors.Add(FieldError.Invalid(path.Child("apiVersion"), version, "unexpected GroupVersion string: " + version));
        }
        else if (isScaled && version.IndexOf('/', StringComparison.Ordinal) <= 0 && reference.Text("kind") != "ReplicationController")
        {
            errors.Add(FieldError.Invalid(path.Child("apiVersion"), version, "apiVersion must specify API group"));
        }
    }

    private static void Metric(List<FieldError> errors, JsonObject metric, FieldPath path)
    {
        string type = metric.Text("type");
        PodSpecValidation.Choice(errors, path.Child("type"), type, "ContainerResource", "External", "Object", "Pods", "Resource");
        string[] present = [.. Sources.Where(metric.Has)];
        if (present.Length > 0)
        {
            Source(errors, metric.Object(present[0]) ?? [], path.Child(present[0]), present[0]);
        }

        string expected = type.Length == 0 ? "" : char.ToLowerInvariant(type[0]) + type[1..];
        if (Sources.Contains(expected) && !metric.Has(expected))
        {
            errors.Add(FieldError.Required(path.Child(expected), "must populate information for the given metric source"));
        }

        if (present.Length != 1)
        {
            errors.AddRange(present.Where(p => p != expected)
                .Select(p => FieldError.Forbidden(path.Child(p), "must populate the given metric source only")));
        }
    }

    private static void Source(List<FieldError> errors, JsonObject source, FieldPath path, string kind)
    {
        JsonObject? target = source.Object("target");
        FieldPath at = path.Child("target");
        bool value = target.Has("value"), average = target.Has("averageValue"), percent = target.Has("averageUtilization");
        if (kind == "object")
        {
            Reference(errors, path.Child("describedObject"), source.Object("describedObject"), isScaled: false);
        }

        Name(errors, source, path, kind);
        Target(errors, target, at);
        switch (kind)
        {
            case "object" or "external" when !value && !average:
                errors.Add(FieldError.Required(at.Child("averageValue"),
                    kind == "object" ? "must set either a target value or averageValue"
                        : "must set either a target value for metric or a per-pod target"));
                break;
            case "external" when value && average:
                errors.Add(FieldError.Forbidden(at.Child("value"), "may not set both a target value for metric and a per-pod target"));
                break;
            case "pods" when !average:
                errors.Add(FieldError.Required(at.Child("averageValue"), "must specify a positive target averageValue"));
                break;
            case "resource" or "containerResource" when !percent && !average:
                errors.Add(FieldError.Required(at.Child("averageUtilization"),
                    "must set either a target raw value or a target utilization"));
                break;
            case "resource" or "containerResource" when percent && average:
                errors.Add(FieldError.Forbidden(at.Child("averageValue"), "may not set both a target raw value and a target utilization"));
                break;
        }
    }

    private static void Name(List<FieldError> errors, JsonObject source, FieldPath path, string kind)
    {
        bool isResource = kind is "resource" or "containerResource";
        FieldPath at = isResource ? path.Child("name") : path.Child("metric", "name");
        string name = isResource ? source.Text("name") : source.Object("metric").Text("name");
        if (name.Length == 0)
        {
            errors.Add(FieldError.Required(at, isResource ? "must specify a resource name" : "must specify a metric name"));
        }
        else if (kind == "containerResource")
        {
            ResourceValidation.Name(errors, at, name);
        }
        else if (!isResource)
        {
            Validating.Messages(errors, at, name, Names.IsPathSegment(name));
        }

        if (kind == "containerResource")
        {
            string container = source.Text("container");
            errors.AddRange(container.Length == 0 ? [FieldError.Required(path.Child("container"), "must specify a container")]
                : Names.IsDns1123Label(container).Select(m => FieldError.Invalid(path.Child("container"), container, m)));
        }
    }

    private static void Target(List<FieldError> errors, JsonObject? target, FieldPath path)
    {
        string type = target.Text("type");
        if (type.Length == 0)
        {
            errors.Add(FieldError.Required(path.Child("type"), "must specify a metric target type"));
        }

        if (type is not ("Utilization" or "Value" or "AverageValue"))
        {
            errors.Add(FieldError.Invalid(path.Child("type"), type, "must be either Utilization, Value, or AverageValue"));
        }

        foreach (string field in new[] { "value", "averageValue" })
        {
            if (Quantities.TryGet(target, field, out Quantity amount) && amount.Sign <= 0)
            {
                errors.Add(FieldError.Invalid(path.Child(field), amount.ToString(), "must be positive"));
            }
        }

        if (target.LongOrNull("averageUtilization") is < 1 and var percent)
        {
            errors.Add(FieldError.Invalid(path.Child("averageUtilization"), percent, "must be greater than 0"));
        }
    }

    private static void Rules(List<FieldError> errors, JsonObject rules, FieldPath path)
    {
        if (rules.LongOrNull("stabilizationWindowSeconds") is (< 0 or > WindowMax) and var window)
        {
            errors.Add(FieldError.Invalid(path.Child("stabilizationWindowSeconds"), window,
                window < 0 ? "must be greater than or equal to zero" : $"must be less than or equal to {WindowMax}"));
        }

        if (rules.Has("selectPolicy"))
        {
            Validating.OneOf(errors, path.Child("selectPolicy"), rules.Text("selectPolicy"), "Disabled", "Max", "Min");
        }

        if (!rules.HasItems("policies"))
        {
            errors.Add(FieldError.Required(path.Child("policies"), "must specify at least one Policy"));
        }

        int i = 0;
        foreach (JsonObject policy in rules.Items("policies"))
        {
            FieldPath one = path.Child("policies").Index(i++);
            Validating.OneOf(errors, one.Child("type"), policy.Text("type"), "Percent", "Pods");
            errors.AddRange(new[] { "value", "periodSeconds" }.Where(f => policy.Long(f) <= 0)
                .Select(f => FieldError.Invalid(one.Child(f), policy.Long(f), "must be greater than zero")));
            if (policy.LongOrNull("periodSeconds") is > PeriodMax and var period)
            {
                errors.Add(FieldError.Invalid(one.Child("periodSeconds"), period, $"must be less than or equal to {PeriodMax}"));
            }
        }

        if (Quantities.TryGet(rules, "tolerance", out Quantity tolerance) && tolerance.Sign < 0)
        {
            errors.Add(FieldError.Invalid(path.Child("tolerance"), tolerance.ToString(), Validating.NotNegative));
        }
    }
}
