using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Scheduling;

/// <summary>Validates Workloads and PodGroups. After creation only a gang's minCount can change.</summary>
/// <remarks>Kubernetes: the +k8s: tags of k8s.io/api/scheduling/v1beta1</remarks>
internal static class PodGroupValidation
{
    private const string Templates = "podGroupTemplates";
    private const int TemplatesMax = 8;
    private const long PriorityMax = 1_000_000_000;
    private static readonly FieldPath Spec = FieldPath.New("spec");

    public static List<FieldError> Workload(JsonObject o)
    {
        List<FieldError> errors = [];
        JsonObject? spec = o.Object("spec");
        if (spec.Object("controllerRef") is { } controller)
        {
            FieldPath path = Spec.Child("controllerRef");
            OptionalName(errors, path, controller, "apiGroup");
            Validating.PathSegment(errors, path, controller, "kind");
            Validating.PathSegment(errors, path, controller, "name");
        }

        if (!spec.HasItems(Templates))
        {
            errors.Add(FieldError.Invalid(Spec, "", "must specify one of: `podGroupTemplates`, `compositePodGroupTemplates`"));
        }

        ListValidation.Objects(errors, Spec, spec, Templates, TemplatesMax, (template, path) =>
        {
            Validating.RequiredName(errors, path.Child("name"), template.Text("name"), Names.IsDns1123Label);
            Group(errors, path, template);
        }, static t => t.Text("name"));
        return errors;
    }

    public static List<FieldError> WorkloadUpdate(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = [];
        JsonObject? now = updated.Object("spec"), before = old.Object("spec");
        Validating.Immutable(errors, Spec.Child("controllerRef"), now?["controllerRef"], before?["controllerRef"]);
        foreach ((int i, JsonObject template) in now.Items(Templates).Index())
        {
            FieldPath path = Spec.Child(Templates).Index(i);
            if (before.Items(Templates).FirstOrDefault(t => t.Text("name") == template.Text("name")) is { } stored)
            {
                GroupUpdate(errors, path, template, stored);
            }
            else
            {
                errors.Add(FieldError.Forbidden(path, "item may not be added"));
            }
        }

        if (before.Items(Templates).Any(stored => now.Items(Templates).All(t => t.Text("name") != stored.Text("name"))))
        {
            errors.Add(FieldError.Forbidden(Spec.Child(Templates), "item may not be removed"));
        }

        return errors;
    }

    public static List<FieldError> PodGroup(JsonObject o)
    {
        List<FieldError> errors = [];
        if (o.Object("spec", "workloadRef") is { } reference)
        {
            FieldPath path = Spec.Child("workloadRef");
            Validating.RequiredName(errors, path.Child("workloadName"), reference.Text("workloadName"), Names.IsDns1123Subdomain);
            Validating.RequiredName(errors, path.Child("templateName"), reference.Text("templateName"), Names.IsDns1123Label);
        }

        Group(errors, Spec, o.Object("spec"));
        return errors;
    }

    public static List<FieldError> PodGroupUpdate(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = [];
        GroupUpdate(errors, Spec, updated.Object("spec"), old.Object("spec"));
        return errors;
    }

    /// <summary>Validates the fields that a PodGroup's spec and a template share.</summary>
    private static void Group(List<FieldError> errors, FieldPath path, JsonObject? group)
    {
        Union(errors, path.Child("schedulingPolicy"), group.Object("schedulingPolicy"), "basic", "gang");
        if (group.Object("schedulingPolicy", "gang") is { } gang && gang.Long("minCount") is < 1 and var count)
        {
            FieldPath at = path.Child("schedulingPolicy", "gang", "minCount");
            errors.Add(count == 0 ? FieldError.Required(at, "") : FieldError.Invalid(at, count, "must be greater than or equal to 1"));
        }

        if (group.Object("disruptionMode") is { } mode)
        {
            Union(errors, path.Child("disruptionMode"), mode, "single", "all");
        }

        OptionalName(errors, path, group, "priorityClassName");
        if (group.Long("priority") is > PriorityMax and var priority)
        {
            errors.Add(FieldError.Invalid(path.Child("priority"), priority, $"must be less than or equal to {PriorityMax}"));
        }
    }

    private static void GroupUpdate(List<FieldError> errors, FieldPath path, JsonObject? now, JsonObject? before)
    {
        foreach (string field in (string[])["workloadRef", "disruptionMode", "priorityClassName", "priority"])
        {
            Validating.Immutable(errors, path.Child(field), now?[field], before?[field]);
        }

        FieldPath policy = path.Child("schedulingPolicy");
        Validating.Immutable(errors, policy.Child("basic"), now.Object("schedulingPolicy", "basic"),
            before.Object("schedulingPolicy", "basic"));
        JsonObject? gang = now.Object("schedulingPolicy", "gang");
        if (gang is null == before.Object("schedulingPolicy").Has("gang"))
        {
            errors.Add(FieldError.Invalid(policy.Child("gang"), gang,
                gang is null ? "field cannot be cleared once set" : "field cannot be set once created"));
        }
    }

    private static void Union(List<FieldError> errors, FieldPath path, JsonObject? union, string one, string other)
    {
        if (union.Has(one) == union.Has(other))
        {
            errors.Add(union.Has(one) ? FieldError.Invalid(path, $"{{{one}, {other}}}", $"must specify exactly one of: `{one}`, `{other}`")
                : FieldError.Invalid(path, "", $"must specify one of: `{one}`, `{other}`"));
        }
    }

    private static void OptionalName(List<FieldError> errors, FieldPath path, JsonObject? holder, string field) =>
        Validating.Optional(errors, path, holder, field, static n => n.Length == 0 ? [] : Names.IsDns1123Subdomain(n));
}
