using System.Text.Json;
using Kapell.Client;
using Kapell.Cluster.Tests.Testing;
using Kapell.Machinery;
using Xunit;
using static Kapell.Cluster.Tests.Specs.SpecRequests;

namespace Kapell.Cluster.Tests.Specs;

/// <summary>The conformance specs about discovery, OpenAPI, and writes that the life cycle of a kind leaves out.</summary>
public sealed class ServerSpecTests(ClusterFixture cluster) : IClassFixture<ClusterFixture>
{
    private static readonly GroupVersionResource Definitions = new("apiextensions.k8s.io", "v1", "customresourcedefinitions");

    [Fact]
    public async Task Each_group_has_a_preferred_version_and_the_resources_that_aggregated_discovery_names()
    {
        HashSet<string> named = await AggregatedAsync();
        Assert.Superset(new HashSet<string> { "apps/v1/deployments", "apiextensions.k8s.io/v1/customresourcedefinitions" }, named);

        // The groups of other tests' CRDs are skipped, because one of the two discovery documents may lag.
        foreach (string name in (await GetAsync("/apis")).Items("groups").Select(static g => g.Text("name")).Where(IsBuiltIn))
        {
            JsonElement group = await GetAsync("/apis/" + name);
            string[] versions = [.. group.Items("versions").Select(static v => v.Text("groupVersion"))];
            Assert.Contains(group.Get("preferredVersion").Text("groupVersion"), versions);
            foreach (string version in versions)
            {
                JsonElement list = await GetAsync("/apis/" + version);
                Assert.Equal(version, list.Text("groupVersion"));
                HashSet<string> resources = [.. list.Items("resources").Select(r => $"{version}/{r.Text("name").Split('/')[0]}")];
                Assert.NotEmpty(resources);
                Assert.Superset(resources, named);
            }
        }

        static bool IsBuiltIn(string group) => group is not ("a.example" or "b.example" or "status.test" or "found.test");
    }

    [Fact]
    public async Task Aggregated_discovery_names_a_custom_resource()
    {
        await DefineAsync("found.test", "Thing", "things", Versions("v2", isServed: true));
        await cluster.UntilAsync<HashSet<string>>("aggregated discovery", async () => await AggregatedAsync(),
            static named => named!.IsSupersetOf(["found.test/v1/things", "found.test/v2/things"]));
    }

    [Fact]
    public async Task OpenAPI_has_each_group_kind_and_served_version_of_custom_resources()
    {
        await DefineAsync("a.example", "Thing", "things", Versions("v2", isServed: true));
        await DefineAsync("a.example", "Other", "others", Versions("v2", isServed: false));
        KubeObject last = await DefineAsync("b.example", "Thing", "things", Versions("v2", isServed: true));
        await PublishedAsync("b.v1.Thing b.v2.Thing");
        await cluster.MergeAsync(Definitions, last.Key, $"spec: {{{Versions("v3", isServed: true)}}}");
        await PublishedAsync("b.v1.Thing b.v3.Thing");
        await cluster.MergeAsync(Definitions, last.Key, $"spec: {{{Versions("v3", isServed: false)}}}");
        await PublishedAsync("b.v1.Thing");

        Task PublishedAsync(string ofB) => cluster.UntilAsync("the definitions of /openapi/v2",
            async () => string.Join(' ', (await GetAsync("/openapi/v2")).Get("definitions").EnumerateObject().Select(static d => d.Name)
                .Where(static n => n.StartsWith("example.", StringComparison.Ordinal) && !n.EndsWith("List", StringComparison.Ordinal))
                .Select(static n => n["example.".Length..]).Order(StringComparer.Ordinal)),
            names => names == "a.v1.Other a.v1.Thing a.v2.Thing " + ofB);
    }

    [Fact]
    public async Task The_status_of_a_definition_is_patched_and_replaced()
    {
        KubeObject made = await DefineAsync("status.test", "Status", "statuses", Versions("v2", isServed: false));
        await cluster.UntilAsync(Definitions, "", made.Name, static d => Condition(d!, "Established") == "True InitialNamesAccepted");
        await cluster.Client.PatchAsync(Definitions, made.Key, PatchKind.Json,
            Yaml("[{op: add, path: /status/conditions/-, value: {type: Patched, status: 'True', reason: A}}]"),
            RequestOptions.For("status"), Cancellation);
        await cluster.ChangeAsync(Definitions, made.Key, "status",
            static d => d["status"]!["conditions"]!.AsArray().Add(Yaml("{type: Replaced, status: 'True', reason: B}")));
        KubeObject read = await cluster.Client.GetAsync(Definitions, made.Key, RequestOptions.For("status"), Cancellation);
        Assert.Equal(("True A", "True B"), (Condition(read, "Patched"), Condition(read, "Replaced")));
        await cluster.RemoveAsync(Definitions, made.Key);
        await cluster.UntilAsync(Definitions, "", made.Name, static d => d is null);
    }

    [Fact]
    public async Task A_namespace_and_its_status_are_patched_and_replaced()
    {
        ObjectKey key = (await cluster.AddAsync(Resources.Namespaces, "", "changed", "")).Key;
        await cluster.MergeAsync(Resources.Namespaces, key, "metadata: {labels: {patched: a}}");
        await cluster.ChangeAsync(Resources.Namespaces, key, "", static n => n["metadata"]!["labels"]!["replaced"] = "b");
        await cluster.MergeAsync(Resources.Namespaces, key, "status: {conditions: [{type: Patched, status: 'True', reason: A}]}", "status");
        await cluster.ChangeAsync(Resources.Namespaces, key, "status",
            static n => n["status"]!["conditions"]!.AsArray().Add(Yaml("{type: Replaced, status: 'True', reason: B}")));
        KubeObject read = await cluster.Client.GetAsync(Resources.Namespaces, key, RequestOptions.For("status"), Cancellation);
        Assert.Equal(("a", "b", "Active"), (read.Labels["patched"], read.Labels["replaced"], read.Status.Text("phase")));
        Assert.Equal(("True A", "True B"), (Condition(read, "Patched"), Condition(read, "Replaced")));
    }

    [Fact]
    public async Task A_core_event_gets_another_message_and_a_series()
    {
        ObjectKey key = (await cluster.AddAsync(Resources.Events, "events", "e", "message: a, involvedObject: {namespace: events}")).Key;
        await cluster.MergeAsync(Resources.Events, key, "message: second");
        await cluster.ChangeAsync(Resources.Events, key, "",
            static e => e["series"] = Yaml("{count: 100, lastObservedTime: '2026-01-02T03:04:05.000000Z'}"));
        KubeObject read = await cluster.Client.GetAsync(Resources.Events, key, Cancellation);
        Assert.Equal(("second", 100), (read.Root.Text("message"), read.Root.Get("series").Long("count")));
    }

    [Fact]
    public async Task Watches_see_what_their_selectors_match_in_one_order_from_any_version()
    {
        const string Ns = "watches";
        await cluster.EnsureNamespaceAsync(Ns);
        string start = (await cluster.Client.ListAsync(Resources.Secrets, Ns, Cancellation)).ResourceVersion;
        Task<List<WatchEvent>>[] live = [WatchAsync("k in (a,b)", start, 6), WatchAsync("k=a", start, 3), WatchAsync("k=b", start, 3)];
        await Task.WhenAll("abc".Select(async name =>
        {
            ObjectKey key = (await cluster.AddAsync(Resources.Secrets, Ns, $"{name}", "", $"labels: {{k: {name}}}")).Key;
            await cluster.MergeAsync(Resources.Secrets, key, "stringData: {changed: once}");
            await cluster.RemoveAsync(Resources.Secrets, key);
        }));

        Assert.Equal(["Added a", "Modified a", "Deleted a"], (await live[1]).Select(Brief));
        Assert.Equal(["Added b", "Modified b", "Deleted b"], (await live[2]).Select(Brief));
        List<WatchEvent> all = await live[0];
        for (int seen = 1; seen < all.Count; seen++)
        {
            List<WatchEvent> resumed = await WatchAsync("k in (a,b)", all[seen - 1].Object.ResourceVersion, all.Count - seen);
            Assert.Equal(all.Skip(seen).Select(Brief), resumed.Select(Brief));
        }

        static string Brief(WatchEvent change) => $"{change.Type} {change.Object.Name}";

        async Task<List<WatchEvent>> WatchAsync(string selector, string from, int count) => await cluster.Client
            .WatchAsync(Resources.Secrets, Ns, new ListOptions { LabelSelector = selector, ResourceVersion = from }, Cancellation)
            .Where(static change => change.Type != WatchEventType.Bookmark).Take(count).ToListAsync(Cancellation);
    }

    [Fact]
    public async Task A_signing_request_is_approved_through_its_subresource()
    {
        GroupVersionResource requests = Resources.CertificateSigningRequests;
        ObjectKey key = (await cluster.CreateAsync(requests, "", SigningRequest.Yaml("approved", "example.com/none", "CN=a"))).Key;
        await cluster.MergeAsync(requests, key, "status: {conditions: [{type: Seen, status: 'True', reason: A}]}", "approval");
        await cluster.ChangeAsync(requests, key, "approval",
            static r => r["status"]!["conditions"]!.AsArray().Add(Yaml("{type: Approved, status: 'True', reason: B}")));
        KubeObject read = await cluster.Client.GetAsync(requests, key, RequestOptions.For("approval"), Cancellation);
        Assert.Equal(("True A", "True B"), (Condition(read, "Seen"), Condition(read, "Approved")));
    }

    [Fact]
    public async Task The_version_has_a_numeric_major_and_minor()
    {
        JsonElement version = await GetAsync("/version");
        Assert.Matches(@"^\d+\.\d+$", $"{version.Text("major")}.{version.Text("minor")}");
    }

    private static string Versions(string second, bool isServed)
    {
        const string Schema = "schema: {openAPIV3Schema: {type: object}}";
        return $"versions: [{{name: v1, served: true, storage: true, {Schema}}}, "
            + $"{{name: {second}, served: {(isServed ? "true" : "false")}, storage: false, {Schema}}}]";
    }

    private Task<KubeObject> DefineAsync(string group, string kind, string plural, string versions) => cluster.AddAsync(Definitions, "",
        $"{plural}.{group}", $"spec: {{group: {group}, scope: Cluster, names: {{plural: {plural}, kind: {kind}}}, {versions}}}");

    /// <summary>Returns each resource of the aggregated discovery document as <c>GROUP/VERSION/PLURAL</c>.</summary>
    private async Task<HashSet<string>> AggregatedAsync()
    {
        using HttpRequestMessage request = new(HttpMethod.Get, "/apis");
        request.Headers.TryAddWithoutValidation("Accept", "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList");
        using HttpResponseMessage response = await cluster.Client.SendAsync(request, Cancellation);
        using JsonDocument document = JsonDocument.Parse(await response.Content.ReadAsStringAsync(Cancellation));
        return [.. document.RootElement.Items("items").SelectMany(static g => g.Items("versions").SelectMany(
            v => v.Items("resources").Select(r => $"{g.Get("metadata").Text("name")}/{v.Text("version")}/{r.Text("resource")}")))];
    }

    private async Task<JsonElement> GetAsync(string path) => (await cluster.Client.GetPathAsync(path, Cancellation)).Root;
}
