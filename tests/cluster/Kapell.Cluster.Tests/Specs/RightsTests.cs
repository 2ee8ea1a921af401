using System.Reflection;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Tests.Testing;
using Kapell.Machinery;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Specs;

/// <summary>Compares the bindings of a cluster with all components, once of an earlier release, with <c>rights.txt</c>.</summary>
public sealed class RightsTests(ClusterFixture cluster) : IClassFixture<ClusterFixture>
{
    private static readonly CancellationToken None = TestContext.Current.CancellationToken;

    [Fact]
    public async Task Each_right_beyond_upstreams_has_a_reason_and_a_limit()
    {
        using ClusterClient up = new(cluster.Cluster.Layout, "ca", "super-admin", cluster.Cluster.Server.Port);
        IEnumerable<object?> all = typeof(Grant).GetProperties(BindingFlags.Public | BindingFlags.Static).Select(p => p.GetValue(null));
        foreach (Grant grant in all.Cast<Grant>().Append(Grant.Workers([])))
        {
            Assert.Null(await ComponentRights.EnsureAsync(up, grant with { Rules = grant.Retired }, None));
            Assert.Null(await ComponentRights.EnsureAsync(up, grant, None));
        }

        Assert.Null(await JoinRights.EnsureAsync(up, [], None));
        List<string> granted = await GrantedAsync();

        // A refusal proves nothing before the authorizer has the last binding.
        await Wait.UntilAsync(
            () => MayAsync("system:nodes", "create", "certificatesigningrequests.certificates.k8s.io/selfnodeclient", "/"));
        string subject = "";
        string file = Path.Combine(Checkout.Root, "tests/cluster/Kapell.Cluster.Tests/Specs/rights.txt");
        foreach (string line in File.ReadLines(file).Where(static line => line is not ("" or ['#', ..])))
        {
            if (line.Split('|', StringSplitOptions.TrimEntries) is not [var right, not "", var limit])
            {
                subject = line;
                continue;
            }

            Assert.True(granted.Remove($"{subject}: {right}"), $"{subject} no longer has: {right}");
            bool holds = limit.Split(' ') switch
            {
                ["not", var verb, var resource, var place] => !await MayAsync(subject, verb, resource, place),
                ["by", var test] => typeof(RightsTests).Assembly.GetTypes().Any(type => type.Name == test),
                var other => other is ["all"],
            };
            Assert.True(holds, $"{subject}: {limit}");
        }

        Assert.True(granted.Count == 0, "rights.txt lacks:\n" + string.Join('\n', granted));
    }

    private static bool IsUpstreams(KubeObject item) => item.Labels.ContainsKey("kubernetes.io/bootstrapping");

    private static string Describe(JsonElement rule) =>
        string.Join(' ', ((string[])["verbs", "resources", "nonResourceURLs", "resourceNames"]).Where(field => rule.Has(field))
            .Select(field => string.Join(',', rule.Items(field))).Select(t => t == "get,list,watch" ? "read" : t));

    private async Task<List<string>> GrantedAsync()
    {
        async Task<IEnumerable<KubeObject>> ListAsync(string plural) =>
            (await cluster.Client.ListAsync(new GroupVersionResource("rbac.authorization.k8s.io", "v1", plural), "", None)).Items;
        KubeObject[] roles = [.. await ListAsync("roles"), .. await ListAsync("clusterroles")];
        KubeObject[] bindings = [.. await ListAsync("rolebindings"), .. await ListAsync("clusterrolebindings")];
        List<string> granted = [];
        foreach (KubeObject binding in bindings.Where(static binding => !IsUpstreams(binding)))
        {
            KubeObject role = roles.Single(role => role.Key == new ObjectKey(binding.Namespace, binding.Root.Get("roleRef").Text("name")));
            IEnumerable<string> rights = IsUpstreams(role) ? [$"role {role.Name}"] : role.Root.Items("rules").Select(Describe);
            string place = binding.Namespace.Length > 0 ? $" in {binding.Namespace}" : "";
            granted.AddRange(binding.Root.Items("subjects")
                .SelectMany(who => rights.Select(right => $"{who.Text("name")}: {right}{place}")));
        }

        return granted;
    }

    private async Task<bool> MayAsync(string subject, string verb, string resource, string place)
    {
        string[] parts = resource.Split('/'), kind = parts[0].Split('.', 2), key = place.Split('/');
        JsonObject spec = new()
        {
            ["user"] = subject == "system:nodes" ? "system:node:worker" : subject,
            ["groups"] = new JsonArray(subject, "system:authenticated"),
            ["resourceAttributes"] = new JsonObject
            {
                ["verb"] = verb,
                ["resource"] = kind[0],
                ["group"] = kind.ElementAtOrDefault(1),
                ["subresource"] = parts.ElementAtOrDefault(1),
                ["namespace"] = key[0],
                ["name"] = key[1],
            },
        };
        GroupVersionResource reviews = new("authorization.k8s.io", "v1", "subjectaccessreviews");
        return (await cluster.Client.CreateAsync(reviews, "", new JsonObject { ["spec"] = spec }, None)).Status.Bool("allowed");
    }
}
