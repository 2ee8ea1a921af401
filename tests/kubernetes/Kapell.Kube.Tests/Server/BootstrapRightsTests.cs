using System.Text.Json.Nodes;
using Kapell.ApiServer.Authorization;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Compares the API server's bootstrap roles and bindings with upstream's.</summary>
public sealed class BootstrapRightsTests
{
    /// <summary>
    /// The role that is not compared with upstream's: Kapell's migrator also gets objects and updates the status of CRDs.
    /// </summary>
    private const string NotCompared = "system:controller:storage-version-migrator-controller";

    [Fact]
    public void Roles_grant_the_same_rights_as_upstreams()
    {
        using Stream data = typeof(BootstrapRightsTests).Assembly.GetManifestResourceStream("bootstrap-rights.txt")!;
        using StreamReader reader = new(data);
        string[] upstream = [.. reader.ReadToEnd().Split('\n', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries)
            .Where(static l => l[0] != '#')];
        string[] ours = [.. BootstrapPolicy.All().SelectMany(LinesOf)
            .Where(static l => !l.Contains(NotCompared, StringComparison.Ordinal))];
        Assert.Empty(upstream.Except(ours));
        Assert.Empty(ours.Except(upstream));
    }

    private static IEnumerable<string> LinesOf(JsonObject o)
    {
        JsonNode metadata = o["metadata"]!;
        string head = $"{o["kind"]} {(metadata["namespace"] is { } space ? space + "/" : "")}{metadata["name"]}";
        foreach ((string label, _) in metadata["labels"]!.AsObject()
            .Where(static l => l.Key.Contains("aggregate-to", StringComparison.Ordinal)))
        {
            yield return $"{head} feeds {label}";
        }

        if (o["roleRef"] is { } role)
        {
            IEnumerable<string> subjects = (o["subjects"] as JsonArray ?? []).Select(
                static s => $"{s!["kind"]}:{(s["namespace"] is { } n ? n + "/" : "")}{s["name"]}");
            yield return $"{head} gives {role["kind"]}:{role["name"]} to {Sorted(subjects)}".TrimEnd();
        }
        else if (o["aggregationRule"] is { } rule)
        {
            IEnumerable<string> labels = rule["clusterRoleSelectors"]!.AsArray()
                .SelectMany(static s => s!["matchLabels"]!.AsObject().Select(static l => l.Key));
            yield return $"{head} collects {Sorted(labels)}";
        }
        else
        {
            foreach (string line in RightsOf(o))
            {
                yield return $"{head} may {line}";
            }
        }
    }

    private static IEnumerable<string> RightsOf(JsonObject role)
    {
        static string[] Texts(JsonNode rule, string field) => [.. (rule[field] as JsonArray ?? []).Select(static t => (string)t!)];
        IEnumerable<(string Group, string Resource, string Verb)> rights = role["rules"]!.AsArray().SelectMany(rule =>
            from verb in Texts(rule!, "verbs")
            from target in Texts(rule!, "nonResourceURLs").Select(static u => (Group: "url", Resource: u)).Concat(
                from g in Texts(rule!, "apiGroups")
                from r in Texts(rule!, "resources")
                from n in Texts(rule!, "resourceNames").DefaultIfEmpty("")
                select (Group: g.Length == 0 ? "core" : g, Resource: n.Length == 0 ? r : r + ":" + n))
            select (target.Group, target.Resource, verb));
        return rights.GroupBy(static r => (r.Group, r.Resource), static r => r.Verb)
            .GroupBy(static t => (t.Key.Group, Verbs: Sorted(t.Distinct())), static t => t.Key.Resource)
            .Select(static g => $"{g.Key.Verbs} {g.Key.Group} {Sorted(g)}");
    }

    private static string Sorted(IEnumerable<string> words) => string.Join(',', words.Order(StringComparer.Ordinal));
}
