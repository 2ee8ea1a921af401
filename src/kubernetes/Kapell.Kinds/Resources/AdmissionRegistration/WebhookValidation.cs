using System.Text.Json.Nodes;
using Kapell.Kinds.Resources.Shared;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.AdmissionRegistration;

/// <summary>Validates admission webhook configurations.</summary>
/// <remarks>Kubernetes: pkg/apis/admissionregistration/validation</remarks>
internal static class WebhookValidation
{
    private const int TimeoutMax = 30;

    public static List<FieldError> Validate(JsonObject o)
    {
        List<FieldError> errors = [];
        HashSet<string> names = new(StringComparer.Ordinal);
        int i = 0;
        foreach (JsonObject hook in o.Items("webhooks"))
        {
            Hook(errors, hook, FieldPath.New("webhooks").Index(i++), names);
        }

        return errors;
    }

    /// <summary>Validates the operations, groups, versions and resources of one rule of a webhook or policy.</summary>
    public static void Rule(List<FieldError> errors, JsonObject rule, FieldPath path)
    {
        foreach (string field in (string[])["operations", "apiGroups", "apiVersions", "resources"])
        {
            string[] values = [.. rule.Texts(field)];
            if (values.Length == 0)
            {
                errors.Add(FieldError.Required(path.Child(field), ""));
            }
            else if (values.Length > 1 && values.Contains("*") && field != "resources")
            {
                errors.Add(FieldError.Invalid(path.Child(field), rule[field],
                    "if '*' is present, must not specify other "
                        + field switch { "operations" => "operations", "apiGroups" => "API groups", _ => "API versions" }));
            }
        }

        foreach (string field in (string[])["apiVersions", "resources"])
        {
            int n = 0;
            errors.AddRange(rule.Texts(field).Select(v => (v, at: path.Child(field).Index(n++))).Where(static p => p.v.Length == 0)
                .Select(static p => FieldError.Required(p.at, "")));
        }

        Resources(errors, [.. rule.Texts("resources")], rule, path.Child("resources"));
        int i = 0;
        foreach (string operation in rule.Texts("operations"))
        {
            Validating.OneOf(errors, path.Child("operations").Index(i++), operation, "*", "CONNECT", "CREATE", "DELETE", "UPDATE");
        }

        Validating.OneOf(errors, path.Child("scope"), rule.Text("scope"), "*", "Cluster", "Namespaced");
    }

    /// <summary>Refuses resource names that an earlier wildcard in the list already covers.</summary>
    private static void Resources(List<FieldError> errors, string[] names, JsonObject rule, FieldPath path)
    {
        if (names.Contains("*/*") && names.Length > 1)
        {
            errors.Add(FieldError.Invalid(path, rule["resources"], "if '*/*' is present, must not specify other resources"));
        }
        else if (names.Contains("*") && names.Last(static n => !n.Contains('/')) != "*")
        {
            errors.Add(FieldError.Invalid(path, rule["resources"],
                "if '*' is present, must not specify other resources without subresources"));
        }

        HashSet<string> earlier = [];
        foreach ((int i, string name) in names.Index())
        {
            string[] wildcards = name.Split('/', 2) is [string resource, string sub] ? [resource + "/*", "*/" + sub] : [];
            errors.AddRange(wildcards.Where(earlier.Contains)
                .Select(wide => FieldError.Invalid(path.Index(i), name, $"if '{wide}' is present, must not specify {name}")));
            earlier.Add(name);
        }
    }

    /// <summary>Validates namespaceSelector and objectSelector of a webhook, policy or binding.</summary>
    public static void Selectors(List<FieldError> errors, JsonObject? match, FieldPath path)
    {
        foreach (string selector in (string[])["namespaceSelector", "objectSelector"])
        {
            errors.AddRange(ObjectMetaValidation.ValidateLabelSelector(match.Object(selector), path.Child(selector)));
        }
    }

    private static void Hook(List<FieldError> errors, JsonObject hook, FieldPath path, HashSet<string> names)
    {
        string name = hook.Text("name");
        if (Names.IsDns1123Subdomain(name) is { Count: > 0 } faults)
        {
            errors.Add(name.Length == 0 ? FieldError.Required(path.Child("name"), "")
                : FieldError.Invalid(path.Child("name"), name, string.Join(',', faults)));
        }
        else if (name.Count(c => c == '.') < 2)
        {
            errors.Add(FieldError.Invalid(path.Child("name"), name, "should be a domain with at least three segments separated by dots"));
        }

        if (!names.Add(name))
        {
            errors.Add(FieldError.Duplicate(path.Child("name"), name));
        }

        int i = 0;
        foreach (JsonObject rule in hook.Items("rules"))
        {
            Rule(errors, rule, path.Child("rules").Index(i++));
        }

        Validating.OneOf(errors, path.Child("failurePolicy"), hook.Text("failurePolicy"), "Fail", "Ignore");
        Validating.OneOf(errors, path.Child("matchPolicy"), hook.Text("matchPolicy"), "Equivalent", "Exact");
        if (hook.Text("sideEffects").Length == 0)
        {
            errors.Add(FieldError.Required(path.Child("sideEffects"), "must specify one of None, NoneOnDryRun"));
        }
        else
        {
            Validating.OneOf(errors, path.Child("sideEffects"), hook.Text("sideEffects"), "None", "NoneOnDryRun");
        }

        if (hook.LongOrNull("timeoutSeconds") is { } seconds && seconds is < 1 or > TimeoutMax)
        {
            errors.Add(FieldError.Invalid(path.Child("timeoutSeconds"), seconds, "the timeout value must be between 1 and 30 seconds"));
        }

        if (hook.Has("reinvocationPolicy"))
        {
            Validating.OneOf(errors, path.Child("reinvocationPolicy"), hook.Text("reinvocationPolicy"), "IfNeeded", "Never");
        }

        Selectors(errors, hook, path);
        string[] reviews = [.. hook.Texts("admissionReviewVersions")];
        foreach ((int n, string version) in reviews.Index())
        {
            Validating.Messages(errors, path.Child("admissionReviewVersions").Index(n), version,
                Array.IndexOf(reviews, version) < n ? ["duplicate version"] : Names.IsDns1035Label(version));
        }

        if (reviews.Length == 0)
        {
            errors.Add(FieldError.Required(path.Child("admissionReviewVersions"), "must specify one of v1, v1beta1"));
        }
        else if (!reviews.Contains("v1") && !reviews.Contains("v1beta1"))
        {
            errors.Add(FieldError.Invalid(path.Child("admissionReviewVersions"), hook["admissionReviewVersions"],
                "must include at least one of v1, v1beta1"));
        }

        WebhookClients.Validate(errors, hook.Object("clientConfig"), path.Child("clientConfig"));
        PolicyValidation.Conditions(errors, hook, path);
    }
}
