using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.FlowControl;

/// <summary>Validates FlowSchemas and PriorityLevelConfigurations.</summary>
/// <remarks>Kubernetes: pkg/apis/flowcontrol/validation</remarks>
internal static class FlowValidation
{
    private const long PrecedenceMax = 10000;
    private static readonly FieldPath Spec = FieldPath.New("spec");
    private static readonly string[] Verbs = ["create", "delete", "deletecollection", "get", "list", "patch", "proxy", "update", "watch"];
    private static readonly (string Field,
        string Kind)[] Subjects = [("user", "User"), ("group", "Group"), ("serviceAccount", "ServiceAccount")];

    public static List<FieldError> Schema(JsonObject schema)
    {
        List<FieldError> errors = [];
        JsonObject? spec = schema.Object("spec");
        long precedence = spec.Long("matchingPrecedence");
        FieldPath path = Spec.Child("matchingPrecedence");
        if (precedence is <= 0 or > PrecedenceMax)
        {
            errors.Add(FieldError.Invalid(path, precedence,
                precedence <= 0 ? "must be a positive value" : $"must not be greater than {PrecedenceMax}"));
        }
        else if (precedence == 1 && schema.Object("metadata").Text("name") != "exempt")
        {
            errors.Add(FieldError.Invalid(path, precedence, "only the schema named 'exempt' may have matchingPrecedence 1"));
        }

        if (spec.Object("distinguisherMethod") is { } method)
        {
            Validating.OneOf(errors, Spec.Child("distinguisherMethod", "type"), method.Text("type"), "ByNamespace", "ByUser");
        }

        if (spec.Object("priorityLevelConfiguration").Text("name").Length == 0)
        {
            errors.Add(FieldError.Required(Spec.Child("priorityLevelConfiguration", "name"), "must reference a priority level"));
        }
        else
        {
            Validating.Optional(errors, Spec.Child("priorityLevelConfiguration"), spec.Object("priorityLevelConfiguration"), "name",
                Names.IsDns1123Subdomain);
        }

        int i = 0;
        foreach (JsonObject rule in spec.Items("rules"))
        {
            Rule(errors, Spec.Child("rules").Index(i++), rule);
        }

        return errors;
    }

    public static List<FieldError> Level(JsonObject level)
    {
        List<FieldError> errors = [];
        JsonObject? spec = level.Object("spec");
        Validating.OneOf(errors, Spec.Child("type"), spec.Text("type"), "Exempt", "Limited");
        string name = level.Object("metadata").Text("name");
        if (spec.Text("type") == "Exempt" && name != "exempt")
        {
            errors.Add(FieldError.Invalid(Spec.Child("type"), "Exempt", "must be 'Limited' if `name` is not 'exempt'"));
        }

        JsonObject? limited = spec.Object("limited");
        if (spec.Text("type") == "Limited" && limited is null)
        {
            errors.Add(FieldError.Required(Spec.Child("limited"), "must not be empty when type is Limited"));
        }
        else if (spec.Text("type") == "Exempt" && limited is not null)
        {
            errors.Add(FieldError.Forbidden(Spec.Child("limited"), "must be nil if the type is not Limited"));
        }

        if (spec.Text("type") == "Limited" && spec.Has("exempt"))
        {
            errors.Add(FieldError.Forbidden(Spec.Child("exempt"), "must be nil if the type is Limited"));
        }

        if (limited is not null)
        {
            FieldPath path = Spec.Child("limited");
            Validating.NotNegativeNumber(errors, path, limited, "nominalConcurrencyShares");
            if (limited.LongOrNull("lendablePercent") is (< 0 or > 100) and var lent)
            {
                errors.Add(FieldError.Invalid(path.Child("lendablePercent"), lent, "must be between 0 and 100, inclusive"));
            }

            if (limited.LongOrNull("borrowingLimitPercent") is < 0 and var borrowed)
            {
                errors.Add(FieldError.Invalid(path.Child("borrowingLimitPercent"), borrowed,
                    "if specified, must be a non-negative integer"));
            }

            JsonObject? response = limited.Object("limitResponse");
            Validating.OneOf(errors, path.Child("limitResponse", "type"), response.Text("type"), "Queue", "Reject");
            if (response.Text("type") == "Reject" && response.Has("queuing"))
            {
                errors.Add(FieldError.Forbidden(path.Child("limitResponse", "queuing"),
                    "must be nil if limited.limitResponse.type is not Limited"));
            }

            if (response.Text("type") == "Queue" && !response.Has("queuing"))
            {
                errors.Add(FieldError.Required(path.Child("limitResponse", "queuing"),
                    "must not be empty if limited.limitResponse.type is Limited"));
            }

            if (response.Object("queuing").LongOrNull("handSize") > response.Object("queuing").LongOrNull("queues"))
            {
                errors.Add(FieldError.Invalid(path.Child("limitResponse", "queuing", "handSize"),
                    response.Object("queuing").LongOrNull("handSize"),
                    $"should not be greater than queues ({response.Object("queuing").LongOrNull("queues")})"));
            }

            foreach (string field in response.Object("queuing") is { } queuing
                ? new[] { "queues", "handSize", "queueLengthLimit" }.Where(f => queuing.Long(f) <= 0) : [])
            {
                errors.Add(FieldError.Invalid(path.Child("limitResponse", "queuing").Child(field), response.Object("queuing").Long(field),
                    "must be positive"));
            }
        }

        return errors;
    }

    private static void Rule(List<FieldError> errors, FieldPath path, JsonObject rule)
    {
        if (!rule.HasItems("subjects"))
        {
            errors.Add(FieldError.Required(path.Child("subjects"), "subjects must contain at least one value"));
        }

        int i = 0;
        foreach (JsonObject subject in rule.Items("subjects"))
        {
            FieldPath at = path.Child("subjects").Index(i++);
            Validating.OneOf(errors, at.Child("kind"), subject.Text("kind"), "Group", "ServiceAccount", "User");
            string field = subject.Text("kind") switch { "Group" => "group", "User" => "user", "ServiceAccount" => "serviceAccount",
                _ => "" };
            if (field.Length > 0 && subject.Object(field).Text("name").Length == 0)
            {
                errors.Add(FieldError.Required(at.Child(field, "name"), ""));
            }

            foreach ((string other, string kind) in Subjects.Where(s => s.Field != field && subject.Has(s.Field)))
            {
                errors.Add(FieldError.Forbidden(at.Child(other), $"{other} is forbidden when subject kind is not '{kind}'"));
            }

            if (field == "serviceAccount" && subject.Object(field) is { } account)
            {
                Account(errors, account, at.Child(field));
            }
        }

        if (!rule.HasItems("resourceRules") && !rule.HasItems("nonResourceRules"))
        {
            errors.Add(FieldError.Required(path, "at least one of resourceRules and nonResourceRules has to be non-empty"));
        }

        i = 0;
        foreach (JsonObject resource in rule.Items("resourceRules"))
        {
            FieldPath at = path.Child("resourceRules").Index(i++);
            foreach (string field in new[] { "verbs", "apiGroups", "resources" }.Where(f => !resource.HasItems(f)))
            {
                errors.Add(FieldError.Required(at.Child(field), field + " must contain at least one value"));
            }

            string[] verbs = [.. resource.Texts("verbs")];
            if (verbs.Length > 0 && !verbs.SequenceEqual(["*"]) && verbs.Except(Verbs).Any())
            {
                errors.Add(FieldError.NotSupported(at.Child("verbs"), resource["verbs"], Verbs));
            }

            int n = 0;
            foreach (string ns in resource.Texts("namespaces"))
            {
                FieldPath one = at.Child("namespaces").Index(n++);
                errors.AddRange((ns == "*" ? [] : Names.IsDns1123Label(ns)).Select(
                    m => FieldError.Invalid(one, ns, "each member of this list must be '*' or a DNS-1123 label; " + m)));
            }

            if (!resource.Bool("clusterScope") && !resource.HasItems("namespaces"))
            {
                errors.Add(FieldError.Required(at.Child("namespaces"),
                    "resource rules that are not cluster scoped must supply at least one namespace"));
            }
        }

        i = 0;
        foreach (JsonObject other in rule.Items("nonResourceRules"))
        {
            FieldPath at = path.Child("nonResourceRules").Index(i++);
            string[] verbs = [.. other.Texts("verbs")];
            if (verbs.Length > 0 && !verbs.SequenceEqual(["*"]) && verbs.Except(Verbs).Any())
            {
                errors.Add(FieldError.NotSupported(at.Child("verbs"), other["verbs"], Verbs));
            }

            int u = 0;
            errors.AddRange(other.Texts("nonResourceURLs").Select(url => (url, at: at.Child("nonResourceURLs").Index(u++)))
                .Where(static p => p.url != "*" && !p.url.StartsWith('/'))
                .Select(static p => FieldError.Invalid(p.at, p.url, p.url.Length == 0 ? "must not be empty" : "must start with slash")));
            errors.AddRange(new[] { "verbs", "nonResourceURLs" }.Where(f => !other.HasItems(f))
                .Select(f => FieldError.Required(at.Child(f), f + " must contain at least one value")));
        }
    }

    private static void Account(List<FieldError> errors, JsonObject account, FieldPath path)
    {
        if (account.Text("name") is { Length: > 0 } name and not "*")
        {
            Validating.Messages(errors, path.Child("name"), name, Names.IsDns1123Subdomain(name));
        }

        string ns = account.Text("namespace");
        errors.AddRange(ns.Length == 0 ? [FieldError.Required(path.Child("namespace"), "must specify namespace for service account")]
            : Names.IsDns1123Label(ns).Select(m => FieldError.Invalid(path.Child("namespace"), ns, m)));
    }
}
