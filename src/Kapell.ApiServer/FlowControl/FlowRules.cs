using System.Text.Json;
using Kapell.ApiServer.Http;
using Kapell.Machinery;

namespace Kapell.ApiServer.FlowControl;

/// <summary>The FlowSchema, priority level and flow of a request.</summary>
/// <param name="Flow">The schema name and distinguisher. Requests of one flow share a queue.</param>
internal readonly record struct FlowMatch(KubeObject Schema, string Level, string Flow);

/// <summary>Finds the first FlowSchema, by precedence and name, that matches a request. Immutable.</summary>
/// <remarks>Kubernetes: apiserver/pkg/util/flowcontrol/rule.go</remarks>
internal sealed class FlowRules(IEnumerable<KubeObject> schemas)
{
    private const string AccountPrefix = "system:serviceaccount:";
    private readonly KubeObject[] _schemas =
        [.. schemas.OrderBy(static s => s.Spec.Long("matchingPrecedence")).ThenBy(static s => s.Name, StringComparer.Ordinal)];

    public FlowMatch? Find(RequestInfo info, UserInfo user)
    {
        foreach (KubeObject schema in _schemas)
        {
            if (schema.Spec.Items("rules").Any(r => Matches(r, info, user)))
            {
                string flow = schema.Spec.Get("distinguisherMethod").Text("type") switch { "ByUser" => user.Name,
                    "ByNamespace" => info.Namespace, _ => "" };
                return new FlowMatch(schema, DanglingCondition.LevelOf(schema), schema.Name + "/" + flow);
            }
        }

        return null;
    }

    private static bool Matches(JsonElement rule, RequestInfo info, UserInfo user) =>
        rule.Items("subjects").Any(s => IsSubject(s, user))
            && (info.IsResourceRequest ? rule.Items("resourceRules").Any(r => IsResource(r, info))
            : rule.Items("nonResourceRules")
                .Any(r => Has(r, "verbs", info.Verb) && r.Items("nonResourceURLs").Any(u => IsUrl(u.GetString() ?? "", info.Path))));

    private static bool IsSubject(JsonElement subject, UserInfo user)
    {
        switch (subject.Text("kind"))
        {
            case "User":
                string name = subject.Get("user").Text("name");
                return name == "*" || name == user.Name;
            case "Group":
                string group = subject.Get("group").Text("name");
                return group == "*" || user.Groups.Contains(group);
            case "ServiceAccount":
                string prefix = $"{AccountPrefix}{subject.Get("serviceAccount").Text("namespace")}:";
                string account = subject.Get("serviceAccount").Text("name");
                return account == "*" ? user.Name.StartsWith(prefix, StringComparison.Ordinal) : user.Name == prefix + account;
            default:
                return false;
        }
    }

    private static bool IsResource(JsonElement rule, RequestInfo info) =>
        Has(rule, "verbs", info.Verb) && Has(rule, "apiGroups", info.Group)
        && Has(rule, "resources", info.Subresource.Length == 0 ? info.Resource : info.Resource + "/" + info.Subresource)
        && (info.Namespace.Length == 0 ? rule.Bool("clusterScope") : Has(rule, "namespaces", info.Namespace));

    private static bool IsUrl(string wanted, string path) =>
        wanted == "*" || wanted == path
            || (wanted.EndsWith("/*", StringComparison.Ordinal) && path.StartsWith(wanted[..^1], StringComparison.Ordinal));

    private static bool Has(JsonElement rule, string field, string value) =>
        rule.Items(field).Any(v => v.GetString() is "*" || v.GetString() == value);
}
