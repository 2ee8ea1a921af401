using System.Text.Json.Nodes;

namespace Kapell.Cluster.Objects;

/// <summary>
/// Creates a component's ClusterRole and ClusterRoleBinding, named after its user. An administrator can add rules. Rules that a newer
/// release needs are added at its first start, unless the annotation <c>rbac.authorization.kubernetes.io/autoupdate</c> is <c>false</c>.
/// </summary>
internal static class ComponentRights
{
    private const string Roles = "/apis/rbac.authorization.k8s.io/v1/clusterroles";
    private static readonly string[] Reading = ["get", "list", "watch"];

    /// <param name="rules">Each as <c>"VERBS GROUP RESOURCES [NAME]"</c> or <c>"VERBS /PATH"</c>. Lists are comma-separated, <c>read</c>
    /// means get, list and watch, and <c>core</c> is the core API group.</param>
    /// <returns>The error text, or null on success.</returns>
    public static Task<string?> EnsureAsync(ClusterClient client, string user, string[] rules, CancellationToken stopping) =>
        EnsureAsync(client, user, "User", user, rules, stopping);

    /// <summary>Creates or extends a ClusterRole, and binds it to a user or group of any name.</summary>
    public static async Task<string?> EnsureAsync(ClusterClient client, string role, string kind, string subject, string[] rules,
        CancellationToken stopping)
    {
        JsonObject wanted = new()
        {
            ["apiVersion"] = "rbac.authorization.k8s.io/v1", ["kind"] = "ClusterRole", ["metadata"] = new JsonObject { ["name"] = role },
            ["rules"] = new JsonArray([.. rules.Select(Rule)]),
        };
        (bool made, string text) = await client.TryCreateAsync(Roles, wanted, stopping);
        if (made && JsonNode.Parse(text) is JsonObject there && (string?)there["kind"] == "ClusterRole" && AddMissing(there, wanted))
        {
            (made, text) = await client.TryReplaceAsync(Roles, there, stopping);
        }

        return made ? await AccessBindings.EnsureAsync(client, role, role, kind, subject, stopping) : text;
    }

    /// <returns>False if the role has every rule already, or its autoupdate annotation is false.</returns>
    internal static bool AddMissing(JsonObject role, JsonObject wanted)
    {
        JsonArray rules = role["rules"] as JsonArray ?? [];
        // EnsureAsync always sets the wanted rules, so they are not null.
        JsonNode[] missing = [.. wanted["rules"]!.AsArray().Where(w => !rules.Any(r => JsonNode.DeepEquals(r, w)))
            .Select(static w => w!.DeepClone())];
        if (missing.Length == 0 || (string?)role["metadata"]?["annotations"]?["rbac.authorization.kubernetes.io/autoupdate"] == "false")
        {
            return false;
        }

        role["rules"] = new JsonArray([.. rules.Select(static r => r?.DeepClone()), .. missing]);
        return true;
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
        if (parts is [_, _, _, string name])
        {
            rule["resourceNames"] = List([name]);
        }

        return rule;
    }

    private static JsonArray List(IEnumerable<string> texts) => new([.. texts.Select(static t => (JsonNode)t)]);
}
