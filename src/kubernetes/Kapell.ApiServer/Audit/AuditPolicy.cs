using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Machinery;
using Kapell.Machinery.Settings;

namespace Kapell.ApiServer.Audit;

/// <summary>The audit level: how much of a request is recorded.</summary>
internal enum AuditLevel
{
    None,
    Metadata,
    Request,
    RequestResponse,
}

/// <summary>The result of the audit policy for one request.</summary>
internal sealed record AuditDecision(AuditLevel Level, IReadOnlySet<string> OmitStages, bool OmitManagedFields)
{
    public static readonly AuditDecision Nothing = new(AuditLevel.None, new HashSet<string>(), false);
}

/// <summary>The rules of <c>--audit-policy-file</c>. The first rule that matches a request applies.</summary>
/// <remarks>Kubernetes: apiserver/pkg/audit/policy</remarks>
internal sealed class AuditPolicy
{
    private static readonly SettingsShape Shape = SettingsShape.Of("""
        apiVersion: string
        kind: string
        metadata: {'*': any}
        omitStages: [RequestReceived|ResponseStarted|ResponseComplete|Panic]
        omitManagedFields: bool
        rules: [{'*': any}]
        """);

    // Upstream only warns of an unknown field in a rule. But a misspelled selector makes the rule match, and silence, every request.
    private static readonly SettingsShape RuleShape = SettingsShape.Of("""
        level: None|Metadata|Request|RequestResponse
        users: [string]
        userGroups: [string]
        verbs: [string]
        resources: [{group: string, resources: [string], resourceNames: [string]}]
        namespaces: [string]
        nonResourceURLs: [string]
        omitStages: [RequestReceived|ResponseStarted|ResponseComplete|Panic]
        omitManagedFields: bool
        """);

    private readonly (JsonObject Rule, AuditDecision Decision)[] _rules;

    private AuditPolicy((JsonObject, AuditDecision)[] rules) => _rules = rules;

    /// <param name="document">An audit.k8s.io/v1 Policy.</param>
    /// <param name="warn">Receives a message for each duplicate field, and each unknown field outside the rules.</param>
    /// <exception cref="FormatException">The policy is invalid; the message names the field.</exception>
    public static AuditPolicy Read(SettingsDocument document, Action<string> warn)
    {
        JsonObject file = document.OfKind("Policy", "audit.k8s.io/v1").Read(Shape, warn);
        List<(JsonObject, AuditDecision)> rules = [];
        foreach ((FieldPath at, JsonObject rule) in file.ItemsAt(FieldPath.Root, "rules"))
        {
            document.Part(at.ToString(), rule).Read(RuleShape);
            document.Demand(Faults(at, rule));
            rules.Add((rule, new AuditDecision(
                Enum.Parse<AuditLevel>(rule.Text("level")), file.Texts("omitStages").Concat(rule.Texts("omitStages")).ToHashSet(),
                rule.Bool("omitManagedFields", absent: file.Bool("omitManagedFields")))));
        }

        return rules.Count > 0 ? new AuditPolicy([.. rules]) : throw document.Wrong("rules", "at least one is required");
    }

    public AuditDecision Of(RequestInfo info, UserInfo user) =>
        _rules.Where(r => Matches(r.Rule, info, user)).Select(static r => r.Decision).FirstOrDefault() ?? AuditDecision.Nothing;

    private static bool Matches(JsonObject rule, RequestInfo info, UserInfo user)
    {
        return Allows("users", user.Name) && (!Has("userGroups") || rule.Texts("userGroups").Any(user.Groups.Contains))
            && Allows("verbs", info.Verb)
            && (info.IsResourceRequest ? !Has("nonResourceURLs") && Allows("namespaces", info.Namespace) && IsResource(rule, info)
                : !Has("resources") && !Has("namespaces")
                    && (!Has("nonResourceURLs") || rule.Texts("nonResourceURLs").Any(u => IsPath(u, info.Path))));

        bool Has(string field) => rule.Array(field) is { Count: > 0 };
        bool Allows(string field, string value) => !Has(field) || rule.Texts(field).Contains(value);
    }

    private static bool IsPath(string pattern, string path) =>
        pattern == "*" || pattern == path || (pattern.EndsWith('*') && path.StartsWith(pattern[..^1], StringComparison.Ordinal));

    private static bool IsResource(JsonObject rule, RequestInfo info)
    {
        JsonObject[] wanted = [.. (rule.Array("resources") ?? []).OfType<JsonObject>()];
        string whole = info.Subresource.Length == 0 ? info.Resource : $"{info.Resource}/{info.Subresource}";
        return wanted.Length == 0 || wanted.Any(w => (w.Text("group") == info.Group || w.Text("group") == "*")
            && (w.Array("resources") is not { Count: > 0 }
                || w.Texts("resources").Any(r => r == whole || r == "*" || r == $"{info.Resource}/*" || r == $"*/{info.Subresource}"))
            && (w.Array("resourceNames") is not { Count: > 0 } || w.Texts("resourceNames").Contains(info.Name)));
    }

    /// <remarks>Kubernetes: apiserver/pkg/apis/audit/validation</remarks>
    private static IEnumerable<FieldError> Faults(FieldPath at, JsonObject rule)
    {
        if (!rule.Has("level"))
        {
            yield return FieldError.Required(at.Child("level"), "");
        }

        FieldPath urls = at.Child("nonResourceURLs");
        if (rule.HasItems("nonResourceURLs") && (rule.HasItems("resources") || rule.HasItems("namespaces")))
        {
            yield return FieldError.InvalidWithoutValue(urls, "rules cannot apply to both regular resources and non-resource URLs");
        }

        foreach ((int i, string url) in rule.Texts("nonResourceURLs").Index())
        {
            if (url != "*" && (!url.StartsWith('/') || url[..^1].Contains('*', StringComparison.Ordinal)))
            {
                yield return FieldError.Invalid(urls.Index(i), url, "must begin with '/', and '*' may only be the final character");
            }
        }

        foreach ((FieldPath place, JsonObject wanted) in rule.ItemsAt(at, "resources"))
        {
            if (wanted.Text("group") is not ("" or "*") and var group && Names.IsDns1123Subdomain(group) is [var fault, ..])
            {
                yield return FieldError.Invalid(place.Child("group"), group, fault);
            }

            if (wanted.HasItems("resourceNames") && !wanted.HasItems("resources"))
            {
                yield return FieldError.InvalidWithoutValue(
                    place.Child("resourceNames"), "using resourceNames requires at least one resource");
            }
        }
    }
}
