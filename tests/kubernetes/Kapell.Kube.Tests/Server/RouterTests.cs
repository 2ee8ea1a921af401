using System.Text.Json.Nodes;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests that rights are checked for exactly what a request then does. tests/upstream/paths compares with upstream.</summary>
public sealed class RouterTests
{
    private const string Rbac = "/apis/rbac.authorization.k8s.io/v1";
    private static readonly (string, string) Alice = ("Authorization", "Bearer alice");
    private static readonly string[] Methods = ["GET", "POST", "PUT", "PATCH", "DELETE"];

    [Fact]
    public async Task All_rights_in_one_namespace_reach_nothing_outside_it()
    {
        await using TestServer server = await StartAsync("""{"verbs":["*"],"apiGroups":["*"],"resources":["*"]}""");
        List<string> served = [];
        int sent = 0;
        foreach ((string prefix, JsonNode entry) in await DiscoverAsync(server))
        {
            string[] parts = entry.Text("name").Split('/');
            string item = $"{parts[0]}/other{(parts.Length > 1 ? "/" + parts[1] : "")}";
            string[] scopes = entry.Bool("namespaced") ? ["namespaces/other", "namespaces/", "namespaces/default/../other"]
                : ["namespaces/default", "watch/namespaces/default", "proxy/namespaces/default"];
            foreach (string path in scopes.SelectMany(s => (string[])[parts[0], item, item + "/x"], (s, tail) => $"{prefix}/{s}/{tail}"))
            {
                foreach (string method in Methods)
                {
                    TestAnswer answer = await server.Send(method, path, "{}", Alice);
                    sent++;
                    if (answer.Code != 403 && !IsUnrouted(answer) && !path.Contains("selfsubject", StringComparison.Ordinal))
                    {
                        served.Add($"{method} {path}: {answer.Code}");
                    }
                }
            }
        }

        Assert.Empty(served);
        Assert.True(sent > 4000, $"only {sent} requests were built from discovery");
        Assert.Null((await server.Get("/api/v1/namespaces/other")).Is(200).Json["metadata"]!["deletionTimestamp"]);
    }

    [Theory]
    [InlineData("GET", "/api/v1/namespaces/default/pods/a/log/x", 404)]
    [InlineData("GET", "/api/v1/namespaces/default/pods//log", 404)]
    [InlineData("GET", "/api/v1/pods/a/log", 404)]
    [InlineData("GET", "/api/v1/watch/namespaces/default/pods/a/proxy/", 404)]
    [InlineData("GET", "/api/v1/watch/namespaces/default/pods/a/status", 404)]
    [InlineData("POST", "/apis/authorization.k8s.io/v1/localsubjectaccessreviews", 404)]
    [InlineData("POST", "/apis/authentication.k8s.io/v1/tokenreviews/a", 404)]
    [InlineData("DELETE", "/api/v1/watch/namespaces/default/configmaps", 405)]
    [InlineData("DELETE", "/api/v1/configmaps", 405)]
    [InlineData("PUT", "/api/v1/namespaces/default/pods/a/exec", 405)]
    public async Task A_path_or_verb_that_discovery_does_not_list_reaches_no_handler(string method, string path, int code)
    {
        await using TestServer server = await TestServer.StartAsync();
        Assert.True(IsUnrouted((await server.Send(method, path, "{}")).Is(code)));
    }

    [Fact]
    public async Task A_name_in_the_value_of_a_field_selector_grants_nothing()
    {
        await using TestServer server =
            await StartAsync("""{"verbs":["get","list"],"apiGroups":[""],"resources":["secrets"],"resourceNames":["mine"]}""");
        const string Secrets = "/api/v1/namespaces/default/secrets?fieldSelector=";
        (await server.Get(Secrets + "metadata.name%3Dmine", Alice)).Is(200);
        (await server.Get(Secrets + "metadata.name!%3Dx%5C,metadata.name%5C%3Dmine", Alice)).Is(403);
        (await server.Get(Secrets + "metadata.name!%3Dx%5C,metadata.name%3Dmine", Alice)).Is(403);
        (await server.Get(Secrets + "metadata.name%3Dmine,metadata.name%3Danother", Alice)).Is(403);
    }

    [Theory]
    [InlineData("PATCH", "/api/v1/namespaces/default/configmaps", "v1", "ConfigMap")]
    [InlineData("PUT", "/apis/coordination.k8s.io/v1/namespaces/default/leases", "coordination.k8s.io/v1", "Lease")]
    public async Task An_update_that_creates_its_object_needs_the_verb_create(string method, string collection, string version, string kind)
    {
        await using TestServer server = await StartAsync("""{"verbs":["update","patch"],"apiGroups":["*"],"resources":["*"]}""");
        string body = $$$"""{"apiVersion":"{{{version}}}","kind":"{{{kind}}}","metadata":{"name":"new"}}""";
        (string, string) type = ("Content-Type", method == "PUT" ? "application/json" : "application/apply-patch+yaml");
        TestAnswer refused = (await server.Send(method, collection + "/new?fieldManager=a", body, type, Alice)).Is(403);
        Assert.Contains("cannot create resource", refused.Message, StringComparison.Ordinal);
        (await server.Get(collection + "/new")).Is(404);
        (await server.Send(method, collection + "/new?fieldManager=a", body, type)).Is(201);
    }

    [Fact]
    public async Task Parameter_names_are_case_sensitive()
    {
        await using TestServer server = await TestServer.StartAsync();
        TestAnswer all = (await server.Get("/api/v1/namespaces?FieldSelector=metadata.name%3Ddefault")).Is(200);
        Assert.True(all.Json["items"]!.AsArray().Count > 1);
    }

    /// <summary>True for the router's own 404 and 405, which name no object.</summary>
    private static bool IsUnrouted(TestAnswer answer) =>
        answer.Code is 404 or 405 && (!answer.Text.StartsWith('{') || answer.Message.StartsWith("the server ", StringComparison.Ordinal));

    /// <summary>Starts a server with a namespace <c>other</c>, on which alice has one rule in the namespace <c>default</c>.</summary>
    private static async Task<TestServer> StartAsync(string rule)
    {
        TestServer server = await TestServer.StartAsync();
        (await server.Post("/api/v1/namespaces", """{"metadata":{"name":"other"}}""")).Is(201);
        (await server.Post(Rbac + "/namespaces/default/roles", $$"""{"metadata":{"name":"a"},"rules":[{{rule}}]}""")).Is(201);
        (await server.Post(Rbac + "/namespaces/default/rolebindings", """
            {"metadata":{"name":"a"},"roleRef":{"kind":"Role","name":"a"},"subjects":[{"kind":"User","name":"alice"}]}
            """)).Is(201);
        await server.Until(
            () => server.Post("/apis/authorization.k8s.io/v1/selfsubjectrulesreviews", """{"spec":{"namespace":"default"}}""", Alice),
            a => Task.FromResult(a.Json["status"].Array("resourceRules")!.Any(r => JsonNode.DeepEquals(r, JsonNode.Parse(rule)))));
        return server;
    }

    private static async Task<List<(string Prefix, JsonNode Entry)>> DiscoverAsync(TestServer server)
    {
        List<(string, JsonNode)> entries = [];
        IEnumerable<string> groups = (await server.Get("/apis")).Json.Array("groups")!.SelectMany(static g => g.Array("versions")!)
            .Select(static v => "/apis/" + v.Text("groupVersion"));
        foreach (string prefix in groups.Prepend("/api/v1"))
        {
            entries.AddRange((await server.Get(prefix)).Json.Array("resources")!.Select(entry => (prefix, entry!)));
        }

        return entries;
    }
}
