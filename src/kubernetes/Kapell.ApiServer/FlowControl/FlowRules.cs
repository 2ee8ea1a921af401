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
    private readonly Rule[] _rules =
    [
        .. schemas.OrderBy(static s => s.Spec.Long("matchingPrecedence")).ThenBy(static s => s.Name, StringComparer.Ordinal)
            .SelectMany(static s => s.Spec.Items("rules").Select(r => new Rule(s, r))),
    ];

    public FlowMatch? Find(RequestInfo info, UserInfo user)
    {
        foreach (Rule rule in _rules)
        {
            if (Any(rule.Subjects, user) && Any(info.IsResourceRequest ? rule.Resources : rule.Urls, info))
            {
                string flow = rule.Distinguisher switch { "ByUser" => user.Name, "ByNamespace" => info.Namespace, _ => "" };
                return new FlowMatch(rule.Schema, rule.Level, rule.Schema.Name + "/" + flow);
            }
        }

        return null;
    }

    private static bool Any<T>(Predicate<T>[] tests, T value)
    {
        foreach (Predicate<T> test in tests)
        {
            if (test(value))
            {
                return true;
            }
        }

        return false;
    }

    private static Predicate<UserInfo> Subject(JsonElement subject)
    {
        (string name, string group) = (subject.Get("user").Text("name"), subject.Get("group").Text("name"));
        string prefix = $"{AccountPrefix}{subject.Get("serviceAccount").Text("namespace")}:";
        string account = prefix + subject.Get("serviceAccount").Text("name");
        return subject.Text("kind") switch
        {
            "User" => user => name == "*" || name == user.Name,
            "Group" => user => group == "*" || user.Groups.Contains(group),
            "ServiceAccount" when account == prefix + "*" => user => user.Name.StartsWith(prefix, StringComparison.Ordinal),
            "ServiceAccount" => user => user.Name == account,
            _ => static _ => false,
        };
    }

    private static Predicate<RequestInfo> Resource(JsonElement rule)
    {
        Predicate<string> verb = OneOf(rule, "verbs"), group = OneOf(rule, "apiGroups"), resource = OneOf(rule, "resources"),
            space = OneOf(rule, "namespaces");
        bool isClusterWide = rule.Bool("clusterScope");
        return info => verb(info.Verb) && group(info.Group) && (info.Namespace.Length == 0 ? isClusterWide : space(info.Namespace))
            && resource(info.Subresource.Length == 0 ? info.Resource : info.Resource + "/" + info.Subresource);
    }

    private static Predicate<RequestInfo> Url(JsonElement rule)
    {
        Predicate<string> verb = OneOf(rule, "verbs");
        return info => verb(info.Verb) && rule.Items("nonResourceURLs").Any(u => IsUrl(u.GetString() ?? "", info.Path));
    }

    private static bool IsUrl(string wanted, string path) =>
        wanted == "*" || wanted == path
            || (wanted.EndsWith("/*", StringComparison.Ordinal) && path.StartsWith(wanted[..^1], StringComparison.Ordinal));

    private static Predicate<string> OneOf(JsonElement rule, string field)
    {
        HashSet<string?> values = [.. rule.Items(field).Select(static v => v.GetString())];
        return values.Contains("*") ? static _ => true : values.Contains;
    }

    private sealed record Rule(KubeObject Schema, JsonElement Json)
    {
        public string Level { get; } = DanglingCondition.LevelOf(Schema);

        public string Distinguisher { get; } = Schema.Spec.Get("distinguisherMethod").Text("type");

        public Predicate<UserInfo>[] Subjects { get; } = [.. Json.Items("subjects").Select(Subject)];

        public Predicate<RequestInfo>[] Resources { get; } = [.. Json.Items("resourceRules").Select(Resource)];

        public Predicate<RequestInfo>[] Urls { get; } = [.. Json.Items("nonResourceRules").Select(Url)];
    }
}
