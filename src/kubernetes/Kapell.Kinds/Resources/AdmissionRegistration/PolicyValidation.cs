using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Cel;
using Kapell.Cel.Syntax;
using Kapell.Cel.Types;
using Kapell.Cel.Values;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.AdmissionRegistration;

/// <summary>Validates admission policies, their bindings, and the matchConditions of webhooks.</summary>
internal static partial class PolicyValidation
{
    private const int AuditAnnotationsMax = 20;
    private const int AuditExpressionBytesMax = 5 * 1024;
    private const int ConditionsMax = 64;

    public static List<FieldError> Policy(JsonObject o)
    {
        List<FieldError> errors = [];
        JsonObject spec = o.Object("spec") ?? [];
        FieldPath path = FieldPath.New("spec");
        PolicyEnvironment known = Common(errors, spec, path, Dialect.Base);
        if (!spec.HasItems("validations") && !spec.HasItems("auditAnnotations"))
        {
            errors.Add(FieldError.Required(path.Child("validations"), "validations or auditAnnotations must contain at least one item"));
        }

        int i = 0;
        foreach (JsonObject validation in spec.Items("validations"))
        {
            FieldPath at = path.Child("validations").Index(i++);
            Expression(errors, validation, "expression", at, known.Expressions, required: true, "bool");
            Expression(errors, validation, "messageExpression", at, known.Messages,
                required: validation.Text("messageExpression").Length > 0, "string");
            Validating.UnlessEmpty(errors, at, validation, "message", static message => message.Trim() switch
            {
                "" => ["must be non-empty if specified"],
                string text when text.AsSpan().ContainsAny('\n', '\r') => ["must not contain line breaks"],
                _ => [],
            });
            if (validation.Has("reason"))
            {
                Validating.OneOf(errors, at.Child("reason"), validation.Text("reason"), "Forbidden", "Invalid", "RequestEntityTooLarge");
            }
        }

        if (spec.Array("auditAnnotations") is { Count: > AuditAnnotationsMax } many)
        {
            errors.Add(FieldError.Invalid(path.Child("auditAnnotations"), many,
                $"must not have more than {AuditAnnotationsMax} auditAnnotations"));
        }

        i = 0;
        HashSet<string> keys = new(StringComparer.Ordinal);
        foreach (JsonObject annotation in spec.Items("auditAnnotations"))
        {
            FieldPath at = path.Child("auditAnnotations").Index(i++);
            string key = annotation.Text("key"), whole = $"{o.Object("metadata").Text("name")}/{key}";
            Validating.Messages(errors, at.Child("key"), whole, Names.IsQualifiedName(whole));
            if (!keys.Add(key))
            {
                errors.Add(FieldError.Duplicate(at.Child("key"), key));
            }

            Validating.NotTooLong(errors, at, annotation, "valueExpression", AuditExpressionBytesMax);
            Expression(errors, annotation, "valueExpression", at, known.Expressions, required: true, "string", "null_type");
        }

        return errors;
    }

    public static List<FieldError> MutatingPolicy(JsonObject o)
    {
        List<FieldError> errors = [];
        JsonObject spec = o.Object("spec") ?? [];
        FieldPath path = FieldPath.New("spec");
        PolicyEnvironment known = Common(errors, spec, path, Dialect.Mutation);
        NoDeletions(errors, spec.Object("matchConstraints"), path.Child("matchConstraints"));
        if (!spec.HasItems("mutations"))
        {
            errors.Add(FieldError.Required(path.Child("mutations"), "mutations must contain at least one item"));
        }

        int i = 0;
        foreach (JsonObject mutation in spec.Items("mutations"))
        {
            FieldPath at = path.Child("mutations").Index(i++);
            string type = mutation.Text("patchType");
            Validating.OneOf(errors, at.Child("patchType"), type, "ApplyConfiguration", "JSONPatch");
            foreach ((string field, string its) in ((string, string)[])[("applyConfiguration", "ApplyConfiguration"),
                ("jsonPatch", "JSONPatch")])
            {
                if (mutation.Object(field) is { } change && type != its)
                {
                    errors.Add(FieldError.InvalidWithoutValue(at.Child(field), $"must only be set when patchType is {its}"));
                }
                else if (type == its)
                {
                    Expression(errors, mutation.Object(field) ?? [], "expression", at.Child(field), known.Expressions, required: true,
                        type == "JSONPatch" ? "list(JSONPatch)" : "Object");
                }
            }
        }

        if (spec.Text("reinvocationPolicy").Length == 0)
        {
            errors.Add(FieldError.Required(path.Child("reinvocationPolicy"), ""));
        }
        else
        {
            Validating.OneOf(errors, path.Child("reinvocationPolicy"), spec.Text("reinvocationPolicy"), "IfNeeded", "Never");
        }

        return errors;
    }

    public static List<FieldError> Status(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = ConditionValidation.OfStatus(updated);
        foreach ((int i, JsonObject warning) in updated.Object("status", "typeChecking").Items("expressionWarnings").Index())
        {
            FieldPath at = FieldPath.New("status", "typeChecking", "expressionWarnings").Index(i);
            Validating.RequiredText(errors, at, warning, "warning");
            Validating.RequiredText(errors, at, warning, "fieldRef");
        }

        return errors;
    }

    public static List<FieldError> MutatingBinding(JsonObject o)
    {
        List<FieldError> errors = AnyBinding(o);
        NoDeletions(errors, o.Object("spec", "matchResources"), FieldPath.New("spec", "matchResources"));
        return errors;
    }

    /// <summary>Refuses DELETE in the rules of a mutating policy or binding: a deletion has no object to change.</summary>
    private static void NoDeletions(List<FieldError> errors, JsonObject? match, FieldPath path)
    {
        foreach (string operation in match.Items("resourceRules").SelectMany(static r => r.Texts("operations")))
        {
            Validating.OneOf(errors, path.Child("resourceRules", "operations"), operation, "*", "CONNECT", "CREATE", "UPDATE");
        }
    }

    private static List<FieldError> AnyBinding(JsonObject o)
    {
        List<FieldError> errors = [];
        JsonObject spec = o.Object("spec") ?? [];
        FieldPath path = FieldPath.New("spec");
        Validating.RequiredName(errors, path.Child("policyName"), spec.Text("policyName"), Names.IsDns1123Subdomain);
        if (spec.Object("paramRef") is { } parameter)
        {
            Parameter(errors, parameter, path.Child("paramRef"));
        }

        Rules(errors, spec.Object("matchResources"), path.Child("matchResources"));
        return errors;
    }

    public static List<FieldError> Binding(JsonObject o)
    {
        List<FieldError> errors = AnyBinding(o);
        JsonObject spec = o.Object("spec") ?? [];
        FieldPath path = FieldPath.New("spec");
        string[] actions = [.. spec.Texts("validationActions")];
        if (actions.Length == 0)
        {
            errors.Add(FieldError.Required(path.Child("validationActions"), ""));
        }

        for (int i = 0; i < actions.Length; i++)
        {
            Validating.OneOf(errors, path.Child("validationActions").Index(i), actions[i], "Audit", "Deny", "Warn");
            if (Array.IndexOf(actions, actions[i]) < i)
            {
                errors.Add(FieldError.Duplicate(path.Child("validationActions").Index(i), actions[i]));
            }
        }

        if (actions.Contains("Deny") && actions.Contains("Warn"))
        {
            errors.Add(FieldError.Invalid(
                path.Child("validationActions"), spec["validationActions"],
                "must not contain both Deny and Warn (repeating the same validation failure information in the API response and headers "
                    + "serves no purpose)"));
        }

        return errors;
    }

    /// <summary>Validates the fields that validating and mutating policies share.</summary>
    /// <returns>The CEL variables that the policy's expressions may use.</returns>
    private static PolicyEnvironment Common(List<FieldError> errors, JsonObject spec, FieldPath path, Dialect dialect)
    {
        if (spec.Object("matchConstraints") is not { } match)
        {
            errors.Add(FieldError.Required(path.Child("matchConstraints"), ""));
        }
        else
        {
            if (!match.HasItems("resourceRules"))
            {
                errors.Add(FieldError.Required(path.Child("matchConstraints", "resourceRules"), ""));
            }

            Rules(errors, match, path.Child("matchConstraints"));
        }

        PolicyEnvironment known = new(StaticType.Dyn, spec.Has("paramKind") ? StaticType.Dyn : null, dialect);
        if (spec.Has("paramKind"))
        {
            Validating.RequiredName(errors, path.Child("paramKind", "apiVersion"), spec.Object("paramKind").Text("apiVersion"),
                GroupVersionFaults);
            Validating.RequiredName(errors, path.Child("paramKind", "kind"), spec.Object("paramKind").Text("kind"),
                static k => [.. Names.IsDns1035Label(k.ToLowerInvariant())
                    .Select(static m => "may have mixed case, but should otherwise match: " + m)]);
        }

        int i = 0;
        foreach (JsonObject variable in spec.Items("variables"))
        {
            FieldPath at = path.Child("variables").Index(i++);
            if (!Identifier().IsMatch(variable.Text("name")) || JsonValues.IsReserved(variable.Text("name")))
            {
                errors.Add(variable.Text("name").Length == 0 ? FieldError.Required(at.Child("name"), "name is not specified")
                    : FieldError.Invalid(at.Child("name"), variable.Text("name"), "must be a valid CEL identifier"));
            }

            Expression(errors, variable, "expression", at, known.Expressions, required: true);
            known.Declare(variable);
        }

        Conditions(errors, spec, path, spec.Has("paramKind"));
        Validating.OneOf(errors, path.Child("failurePolicy"), spec.Text("failurePolicy"), "Fail", "Ignore");
        return known;
    }

    /// <summary>Validates the matchConditions of a webhook or policy.</summary>
    public static void Conditions(List<FieldError> errors, JsonObject owner, FieldPath path, bool withParams = false)
    {
        PolicyEnvironment known = new(StaticType.Dyn, withParams ? StaticType.Dyn : null);
        if (owner.Array("matchConditions") is { Count: > ConditionsMax } many)
        {
            errors.Add(FieldError.TooMany(path.Child("matchConditions"), many.Count, ConditionsMax));
        }

        int i = 0;
        HashSet<string> names = new(StringComparer.Ordinal);
        foreach (JsonObject condition in owner.Items("matchConditions"))
        {
            FieldPath at = path.Child("matchConditions").Index(i++);
            if (condition.Text("name").Length == 0)
            {
                errors.Add(FieldError.Required(at.Child("name"), ""));
            }
            else if (!names.Add(condition.Text("name")))
            {
                errors.Add(FieldError.Duplicate(at.Child("name"), condition.Text("name")));
            }
            else
            {
                Validating.Messages(errors, at.Child("name"), condition.Text("name"), Names.IsQualifiedName(condition.Text("name")));
            }

            Expression(errors, condition, "expression", at, known.Expressions, required: true, "bool");
        }
    }

    private static IReadOnlyList<string> GroupVersionFaults(string text) => text.Split('/') switch
    {
        { Length: > 2 } => ["unexpected GroupVersion string: " + text],
        [{ Length: > 0 } group, string version] => [.. Names.IsDns1123Subdomain(group), .. Names.IsDns1035Label(version)],
        string[] parts => Names.IsDns1035Label(parts[^1]),
    };

    private static void Parameter(List<FieldError> errors, JsonObject parameter, FieldPath path)
    {
        bool named = parameter.Text("name").Length > 0, selected = parameter.Has("selector");
        if (named)
        {
            Validating.PathSegment(errors, path, parameter, "name");
        }

        errors.AddRange(ObjectMetaValidation.ValidateLabelSelector(parameter.Object("selector"), path.Child("selector")));
        if (named && selected)
        {
            errors.Add(FieldError.Forbidden(path.Child("name"), "name and selector are mutually exclusive"));
            errors.Add(FieldError.Forbidden(path.Child("selector"), "name and selector are mutually exclusive"));
        }
        else if (!named && !selected)
        {
            errors.Add(FieldError.Required(path, "one of name or selector must be specified"));
        }

        if (parameter.Text("parameterNotFoundAction").Length == 0)
        {
            errors.Add(FieldError.Required(path.Child("parameterNotFoundAction"), ""));
        }
        else
        {
            Validating.OneOf(errors, path.Child("parameterNotFoundAction"), parameter.Text("parameterNotFoundAction"), "Allow", "Deny");
        }
    }

    private static void Rules(List<FieldError> errors, JsonObject? match, FieldPath path)
    {
        WebhookValidation.Selectors(errors, match, path);
        if (match.Has("matchPolicy"))
        {
            Validating.OneOf(errors, path.Child("matchPolicy"), match.Text("matchPolicy"), "Equivalent", "Exact");
        }

        foreach (string list in (string[])["resourceRules", "excludeResourceRules"])
        {
            int i = 0;
            foreach (JsonObject rule in match.Items(list))
            {
                ListValidation.Set(errors, path.Child(list).Index(i), rule, "resourceNames", ListValidation.Unlimited,
                    (name, at) => Validating.Messages(errors, at, name, Names.IsPathSegment(name)));
                WebhookValidation.Rule(errors, rule, path.Child(list).Index(i++));
            }
        }
    }

    private static void Expression(List<FieldError> errors, JsonObject owner, string field, FieldPath path,
        CelEnvironment environment, bool required, params string[] resultTypes)
    {
        string text = owner.Text(field).Trim();
        if (text.Length == 0)
        {
            if (required)
            {
                errors.Add(FieldError.Required(path.Child(field), $"{field} is not specified"));
            }

            return;
        }

        try
        {
            string type = environment.Compile(text).Type.ToString();
            if (resultTypes.Length > 0 && !resultTypes.Contains(type))
            {
                string wanted = resultTypes is [string one] ? one : $"one of [{string.Join(' ', resultTypes)}]";
                errors.Add(FieldError.Invalid(path.Child(field), text, $"must evaluate to {wanted} but got {type}"));
            }
        }
        catch (CelException e)
        {
            errors.Add(FieldError.Invalid(path.Child(field), text, "compilation failed: " + e.Message));
        }
    }

    [GeneratedRegex("^[_a-zA-Z][_a-zA-Z0-9]*$")]
    private static partial Regex Identifier();
}
