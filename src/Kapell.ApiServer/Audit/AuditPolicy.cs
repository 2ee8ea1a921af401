using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Machinery;
using Kapell.Machinery.Yaml;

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
    private readonly (JsonObject Rule, AuditDecision Decision)[] _rules;

    private AuditPolicy((JsonObject, AuditDecision)[] rules) => _rules = rules;

    /// <param name="path">The file, for messages.</param>
    /// <param name="content">An audit.k8s.io/v1 Policy, YAML or JSON.</param>
    /// <exception cref="FormatException">The policy is invalid; the message names the field.</exception>
    public static AuditPolicy Parse(string path, ReadOnlySpan<byte> content)
    {
        if (YamlToJson.Convert(content, out _) is not JsonObject file || file.Text("kind") != "Policy"
            || file.Text("apiVersion") != "audit.k8s.io/v1")
        {
            throw new FormatException($"{path}: must be a Policy of audit.k8s.io/v1");
        }

        string[] common = [.. Texts(file, "omitStages")];
        List<(JsonObject, AuditDecision)> rules = [];
        foreach (JsonObject rule in (file.Array("rules") ?? []).OfType<JsonObject>())
        {
            if (!Enum.TryParse(rule.Text("level"), out AuditLevel level) || !Enum.IsDefined(level))
            {
                throw new FormatException(
                    $"{path}: rules[{rules.Count}].level: \"{rule.Text("level")}\" is not one of None, Metadata, Request, RequestResponse");
            }

            if (rule.Array("nonResourceURLs") is { Count: > 0 }
                && (rule.Array("resources") is { Count: > 0 } || rule.Array("namespaces") is { Count: > 0 }))
            {
                throw new FormatException(
                    $"{path}: rules[{rules.Count}]: rules cannot apply to both regular resources and non-resource URLs");
            }

            bool omits = rule["omitManagedFields"] is { } own ? own.GetValue<bool>() : file.Bool("omitManagedFields");
            rules.Add((rule, new AuditDecision(level, new HashSet<string>(common.Concat(Texts(rule, "omitStages"))), omits)));
        }

        return rules.Count > 0 ? new AuditPolicy([.. rules]) : throw new FormatException($"{path}: rules: at least one is required");
    }

    public AuditDecision Of(RequestInfo info, UserInfo user) =>
        _rules.Where(r => Matches(r.Rule, info, user)).Select(static r => r.Decision).FirstOrDefault() ?? AuditDecision.Nothing;

    private static bool Matches(JsonObject rule, RequestInfo info, UserInfo user)
    {
        return Allows("users", user.Name) && (!Has("userGroups") || Texts(rule, "userGroups").Any(user.Groups.Contains))
            && Allows("verbs", info.Verb)
            && (info.IsResourceRequest ? !Has("nonResourceURLs") && Allows("namespaces", info.Namespace) && IsResource(rule, info)
                : !Has("resources") && !Has("namespaces")
                    && (!Has("nonResourceURLs") || Texts(rule, "nonResourceURLs").Any(u => IsPath(u, info.Path))));

        bool Has(string field) => rule.Array(field) is { Count: > 0 };
        bool Allows(string field, string value) => !Has(field) || Texts(rule, field).Contains(value);
    }

    private static bool IsPath(string pattern, string path) =>
        pattern == "*" || pattern == path || (pattern.EndsWith('*') && path.StartsWith(pattern[..^1], StringComparison.Ordinal));

    private static bool IsResource(JsonObject rule, RequestInfo info)
    {
        JsonObject[] wanted = [.. (rule.Array("resources") ?? []).OfType<JsonObject>()];
        string whole = info.Subresource.Length == 0 ? info.Resource : $"{info.Resource}/{info.Subresource}";
        return wanted.Length == 0 || wanted.Any(w => (w.Text("group") == info.Group || w.Text("group") == "*")
            && (w.Array("resources") is not { Count: > 0 }
                || Texts(w, "resources").Any(r => r == whole || r == "*" || r == $"{info.Resource}/*" || r == $"*/{info.Subresource}"))
            && (w.Array("resourceNames") is not { Count: > 0 } || Texts(w, "resourceNames").Contains(info.Name)));
    }

    private static IEnumerable<string> Texts(JsonObject o, string field) =>
        (o.Array(field) ?? []).Select(static t => t?.GetValue<string>() ?? "");
}
