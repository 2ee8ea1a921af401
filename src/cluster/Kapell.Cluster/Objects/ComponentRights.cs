using System.Text.Json.Nodes;

namespace Kapell.Cluster.Objects;

/// <summary>
/// Creates the roles and bindings of a <see cref="Grant"/>. An administrator can add rules. A newer release adds and retires its own at its
/// first start, unless the annotation <c>rbac.authorization.kubernetes.io/autoupdate</c> is <c>false</c>.
/// </summary>
internal static class ComponentRights
{
    private static readonly string[] Reading = ["get", "list", "watch"];

    /// <returns>The error text, or null on success.</returns>
    public static async Task<string?> EnsureAsync(ClusterClient client, Grant grant, CancellationToken stopping)
    {
        // The narrow rules come first, so that a running component is never without its right.
        if (grant.NamespaceRules.Length > 0 && await EnsureRoleAsync(client, grant, grant.Namespace, stopping) is { } refusal)
        {
            return refusal;
        }

        return await EnsureRoleAsync(client, grant, space: null, stopping);
    }

    /// <returns>False if the role is up to date, or its autoupdate annotation is false.</returns>
    internal static bool Update(JsonObject role, string[] wanted, string[] retired)
    {
        JsonArray present = role["rules"] as JsonArray ?? [];
        JsonArray rules = new([.. present.Where(rule => !retired.Any(r => JsonNode.DeepEquals(rule, Rule(r)))).Select(r => r?.DeepClone()),
            .. wanted.Select(Rule).Where(rule => !present.Any(p => JsonNode.DeepEquals(p, rule)))]);
        if (JsonNode.DeepEquals(present, rules)
            || (string?)role["metadata"]?["annotations"]?["rbac.authorization.kubernetes.io/autoupdate"] == "false")
        {
            return false;
        }

        role["rules"] = rules;
        return true;
    }

    /// <param name="space">Null for the ClusterRole.</param>
    private static async Task<string?> EnsureRoleAsync(ClusterClient client, Grant grant, string? space, CancellationToken stopping)
    {
        (string[] rules, string[] retired) = space is null ? (grant.Rules, grant.Retired) : (grant.NamespaceRules, []);
        string path = AccessBindings.PathOf("roles", space);
        (bool made, string text) = await client.TryCreateAsync(path, new JsonObject
        {
            ["metadata"] = new JsonObject { ["name"] = grant.Role }, ["rules"] = new JsonArray([.. rules.Select(Rule)]),
        }, stopping);
        if (made && JsonNode.Parse(text) is JsonObject there && Update(there, rules, retired))
        {
            (made, text) = await client.TryReplaceAsync(path, there, stopping);
        }

        (string kind, string subject) = grant.Group is null ? ("User", grant.Role) : ("Group", grant.Group);
        return made ? await AccessBindings.EnsureAsync(client, grant.Role, grant.Role, kind, subject, stopping, space) : text;
    }

    private static JsonNode Rule(string text)
    {
        string[] parts = text.Split(' ');
        if (parts[1].StartsWith('/'))
        {
            return new JsonObject { ["nonResourceURLs"] = List([parts[1]]), ["verbs"] = List(parts[0].Split(',')) };
        }

        JsonObject rule = new()
        {
            ["apiGroups"] = List(parts[1].Split(',').Select(static g => g == "core" ? "" : g)), ["resources"] = List(parts[2].Split(',')),
            ["verbs"] = List(parts[0] == "read" ? Reading : parts[0].Split(',')),
        };
        if (parts is [_, _, _, string names])
        {
            rule["resourceNames"] = List(names.Split(','));
        }

        return rule;
    }

    private static JsonArray List(IEnumerable<string> texts) => new([.. texts.Select(static t => (JsonNode)t)]);
}
