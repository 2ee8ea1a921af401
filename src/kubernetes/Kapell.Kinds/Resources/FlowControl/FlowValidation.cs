using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.FlowControl;

/// <summary>Validates FlowSchemas and PriorityLevelConfigurations.</summary>
/// <remarks>Kubernetes: pkg/apis/flowcontrol/validation</remarks>
internal static class FlowValidation
{
    private const long PrecedenceMax = 10000;
    private const long QueuesMax = 10_000_000;
    private const int HashBits = 60;
    private const string ZeroShares = "flowcontrol.k8s.io/v1beta3-preserve-zero-concurrency-shares";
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
        if ((spec.Text("type") == "Exempt") != (name == "exempt"))
        {
            errors.Add(FieldError.Invalid(Spec.Child("type"), spec.Text("type"), "must be 'Exempt' if and only if `name` is 'exempt'"));
        }

        if (level.Object("metadata", "annotations").Has(ZeroShares))
        {
            errors.Add(FieldError.Forbidden(FieldPath.New("metadata", "annotations"), $"annotation '{ZeroShares}' is forbidden"));
        }

        foreach (string part in (ReadOnlySpan<string>)["exempt", "limited"])
        {
            Validating.NotNegativeNumber(errors, Spec.Child(part), spec.Object(part), "nominalConcurrencyShares");
            Validating.InRange(errors, Spec.Child(part), spec.Object(part), "lendablePercent", 0, 100);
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

            if (response.Object("queuing") is { } queuing)
            {
                Queuing(errors, path.Child("limitResponse", "queuing"), queuing);
            }
        }

        return errors;
    }

    /// <summary>Keeps the specs of the objects exempt and catch-all, which guarantee that every request has a priority level.</summary>
    public static List<FieldError> MandatoryUpdate(JsonObject updated, JsonObject old)
    {
        string name = old.Object("metadata").Text("name");
        bool isFixed = name is "exempt" or "catch-all" && old.Object("spec").Text("type") != "Exempt";
        return isFixed && !updated["spec"].SameAs(old["spec"])
            ? [FieldError.Invalid(Spec, updated["spec"], $"spec of '{name}' must equal the fixed value")]
            : [];
    }

    public static List<FieldError> Status(JsonObject updated, JsonObject old)
    {
        List<FieldError> errors = [];
        ListValidation.Objects(errors, FieldPath.New("status"), updated.Object("status"), "conditions", ListValidation.Unlimited,
            (condition, at) => Validating.RequiredText(errors, at, condition, "type"), static c => c.Text("type"));
        return errors;
    }

    private static void Queuing(List<FieldError> errors, FieldPath path, JsonObject queuing)
    {
        errors.AddRange(new[] { "queueLengthLimit", "queues", "handSize" }.Where(f => queuing.Long(f) <= 0)
            .Select(f => FieldError.Invalid(path.Child(f), queuing.Long(f), "must be positive")));
        long queues = queuing.Long("queues"), hand = queuing.Long("handSize");
        if (queues > QueuesMax)
        {
            errors.Add(FieldError.Invalid(path.Child("queues"), queues, $"must not be greater than {QueuesMax}"));
        }

        if (hand > queues)
        {
            errors.Add(FieldError.Invalid(path.Child("handSize"), hand, $"should not be greater than queues ({queues})"));
        }
        else if (Math.Log2(queues) * hand > HashBits)
        {
            errors.Add(FieldError.Invalid(path.Child("handSize"), hand,
                $"required entropy bits of deckSize {queues} and handSize {hand} should not be greater than {HashBits}"));
        }
    }

    private static void WildcardAlone(List<FieldError> errors, FieldPath path, JsonObject rule, string list, string others)
    {
        if (rule.Array(list) is { Count: > 1 } values && rule.Texts(list).Contains("*"))
        {
            errors.Add(FieldError.Invalid(path.Child(list), values, $"if '*' is present, must not specify other {others}"));
        }
    }

    private static string[] UrlFaults(string url) => url switch
    {
        "*" => [],
        "" => ["must not be empty"],
        [not '/', ..] => ["must start with slash"],
        _ when url.Contains(' ') => ["must not contain white-space"],
        _ when url.Contains("//", StringComparison.Ordinal) => ["must not contain double slash"],
        _ when url[..^1].Contains('*') || url is [.., not '/', '*'] => ["wildcard can only do suffix matching"],
        _ => [],
    };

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

            WildcardAlone(errors, at, resource, "apiGroups", "api groups");
            WildcardAlone(errors, at, resource, "resources", "resources");
            WildcardAlone(errors, at, resource, "namespaces", "namespaces");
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

            WildcardAlone(errors, at, other, "nonResourceURLs", "non-resource URLs");
            foreach ((int u, string url) in other.Texts("nonResourceURLs").Index())
            {
                Validating.Messages(errors, at.Child("nonResourceURLs").Index(u), url, UrlFaults(url));
            }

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
