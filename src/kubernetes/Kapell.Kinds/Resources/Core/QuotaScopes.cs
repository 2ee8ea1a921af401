using System.Text.Json.Nodes;
using Kapell.Kinds.Pods;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Core;

/// <summary>Validates the scopes and scopeSelector of a ResourceQuota.</summary>
/// <remarks>Kubernetes: pkg/apis/core/validation/validation.go validateResourceQuotaScopes, validateScopeSelector</remarks>
internal static class QuotaScopes
{
    private static readonly string[] Pairs = ["BestEffort", "NotBestEffort", "Terminating", "NotTerminating"];
    private static readonly string[] OfPods = [.. Pairs, "CrossNamespacePodAffinity", "PriorityClass"];

    public static void Validate(List<FieldError> errors, JsonObject? spec, FieldPath path)
    {
        string[] scopes = [.. spec.Texts("scopes")];
        string[] counted = [.. (spec.Object("hard") ?? []).Select(static p => p.Key).Order(StringComparer.Ordinal)];
        foreach (string scope in scopes)
        {
            Applies(errors, scope, counted, path.Child("scopes"), path.Child("scopes"), spec!["scopes"]!, spec["scopes"]!);
        }

        Conflicts(errors, scopes, path.Child("scopes"), spec);

        // Upstream's error path is the list, without the requirement's index.
        FieldPath list = path.Child("scopeSelector", "matchExpressions");
        foreach (JsonObject requirement in spec.Object("scopeSelector").Items("matchExpressions"))
        {
            string scope = requirement.Text("scopeName");
            Applies(errors, scope, counted, list.Child("scopeName"), list, JsonValue.Create(scope), spec!["scopeSelector"]!);
            Requirement(errors, requirement, scope, list);
        }

        Conflicts(errors, [.. spec.Object("scopeSelector").Items("matchExpressions").Select(static r => r.Text("scopeName"))], list, spec);
    }

    private static void Conflicts(List<FieldError> errors, string[] scopes, FieldPath path, JsonObject? spec)
    {
        for (int i = 0; i < Pairs.Length; i += 2)
        {
            if (scopes.Contains(Pairs[i]) && scopes.Contains(Pairs[i + 1]))
            {
                errors.Add(FieldError.Invalid(path, spec?["scopes"], "conflicting scopes"));
            }
        }
    }

    private static void Applies(List<FieldError> errors, string scope, string[] counted, FieldPath unknownAt, FieldPath path,
        JsonNode unknown, JsonNode shown)
    {
        if (!OfPods.Contains(scope) && scope != "VolumeAttributesClass")
        {
            errors.Add(FieldError.Invalid(unknownAt, unknown, "unsupported scope"));
        }

        foreach (string _ in counted.Where(name => ResourceValidation.IsStandardForQuota(name) && !Counts(scope, name)))
        {
            errors.Add(FieldError.Invalid(path, shown, "unsupported scope applied to resource"));
        }
    }

    private static bool Counts(string scope, string resource) => scope switch
    {
        "BestEffort" => resource == "pods",
        "VolumeAttributesClass" => resource is "persistentvolumeclaims" or "requests.storage",
        _ => !OfPods.Contains(scope)
            || resource is "pods" or "cpu" or "memory" or "limits.cpu" or "limits.memory" or "requests.cpu" or "requests.memory",
    };

    private static void Requirement(List<FieldError> errors, JsonObject requirement, string scope, FieldPath path)
    {
        string op = requirement.Text("operator");
        if (scope != "PriorityClass" && OfPods.Contains(scope) && op != "Exists")
        {
            errors.Add(FieldError.Invalid(path.Child("operator"), op,
                "must be 'Exist' when scope is any of ResourceQuotaScopeTerminating, ResourceQuotaScopeNotTerminating, "
                    + "ResourceQuotaScopeBestEffort, " +
                "ResourceQuotaScopeNotBestEffort or ResourceQuotaScopeCrossNamespacePodAffinity"));
        }

        switch (op)
        {
            case "In" or "NotIn":
                if (!requirement.HasItems("values"))
                {
                    errors.Add(FieldError.Required(path.Child("values"),
                        "must be at least one value when `operator` is 'In' or 'NotIn' for scope selector"));
                }

                break;
            case "Exists" or "DoesNotExist":
                if (requirement.HasItems("values"))
                {
                    errors.Add(FieldError.Invalid(path.Child("values"), requirement["values"],
                        "must be no value when `operator` is 'Exist' or 'DoesNotExist' for scope selector"));
                }

                break;
            default:
                errors.Add(FieldError.Invalid(path.Child("operator"), op, "not a valid selector operator"));
                break;
        }
    }
}
