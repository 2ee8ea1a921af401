using System.Collections.Concurrent;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Etcd.Client;
using Kapell.Machinery;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>
/// The API server's own controllers converge after any one write to the store times out, before or after the store has applied it.
/// </summary>
public sealed class FailedWriteTests
{
    private const string Crds = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    private const string Roles = "/apis/rbac.authorization.k8s.io/v1/clusterroles";
    private const string Services = "/api/v1/namespaces/default/services";
    private const string Networking = "/apis/networking.k8s.io/v1/";
    private TestServer _server = null!; // set by each test
    private string? _failed;

    public static MatrixTheoryData<string, bool> Stories =>
        new(["definition", "namespace", "role", "address", "range", "flow schema", "policy", "aggregated API"], [false, true]);

    [Theory]
    [MemberData(nameof(Stories))]
    public async Task Each_write_fails_in_turn(string story, bool isApplied)
    {
        await using TestServer server = _server = await TestServer.StartAsync();
        await UntilStartedAsync();
        int turn = 0;
        do
        {
            int writesLeft = ++turn;
            _failed = null;
            TimeOut(server.Store, isApplied, key => !key.Contains("leases") && Interlocked.Decrement(ref writesLeft) == 0);
            await (story switch
            {
                "definition" => DefinitionAsync($"g{turn}.example.com"),
                "namespace" => NamespaceAsync($"n{turn}"),
                "role" => RoleAsync($"r{turn}"),
                "address" => AddressAsync(turn),
                "range" => RangeAsync(turn),
                "flow schema" => FlowSchemaAsync($"f{turn}"),
                "policy" => PolicyAsync($"p{turn}"),
                _ => AggregatedApiAsync($"a{turn}.example.com"),
            });
        }
        while (_failed is not null);

        Assert.True(turn > 1);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_start_creates_the_same_objects_if_the_first_write_of_each_resource_fails(bool isApplied)
    {
        await using TestServer healthy = _server = await TestServer.StartAsync(store: new MemoryEtcd());
        await UntilStartedAsync();
        MemoryEtcd store = new();
        ConcurrentDictionary<string, bool> seen = [];
        TimeOut(store, isApplied, key => seen.TryAdd(key[..(key.LastIndexOf('/') + 1)], true));

        await using TestServer server = _server = await TestServer.StartAsync(store: store);

        await UntilStartedAsync();
        string Missing() => string.Join(' ', healthy.Store.Content().Keys.Except(store.Content().Keys));
        await Wait.AdvancingAsync(Tick, () => Task.FromResult(Missing().Length == 0), Missing);
    }

    [Fact]
    public async Task A_definition_that_an_earlier_release_left_without_finalizers_is_removed()
    {
        await using TestServer server = _server = await TestServer.StartAsync();
        await CreateDefinitionAsync("example.com");
        EtcdEntry entry =
            server.Store.Content().Single(static pair => pair.Key.EndsWith("/cups.example.com", StringComparison.Ordinal)).Value;
        JsonNode crd = JsonNode.Parse(entry.Value.Span)!;
        crd["metadata"]!["deletionTimestamp"] = "2026-01-01T00:00:00Z";

        await server.Store.TxnAsync(new EtcdTxn([], [new EtcdPut(entry.Key, Encoding.UTF8.GetBytes(crd.ToJsonString()), 0)], []), default);

        await UntilAsync($"{Crds}/cups.example.com", IsGone);
    }

    private static bool IsGone(TestAnswer answer) => answer.Code == 404;

    private static Func<TestAnswer, bool> Has(string text) => answer => answer.Code == 200 && answer.Text.Contains(text);

    private static Func<TestAnswer, bool> Is(string condition, string status) => answer => answer.Code == 200
        && answer.Json["status"].Items("conditions").Any(c => c.Text("type") == condition && c.Text("status") == status);

    private async Task CreateDefinitionAsync(string group)
    {
        await CreateAsync(Crds, $"cups.{group}", $$"""
            "spec":{"group":"{{group}}","scope":"Cluster","names":{"plural":"cups","kind":"Cup"},
              "versions":[{"name":"v1","served":true,"storage":true,"schema":{"openAPIV3Schema":{"type":"object"} } }]}
            """);
        await UntilAsync($"{Crds}/cups.{group}", Is("Established", "True"));
    }

    private async Task DefinitionAsync(string group)
    {
        string service = $"/apis/apiregistration.k8s.io/v1/apiservices/v1.{group}";
        await CreateDefinitionAsync(group);
        await UntilAsync(service, Is("Available", "True"));
        await CreateAsync($"/apis/{group}/v1/cups", "one", $""" "apiVersion":"{group}/v1","kind":"Cup" """);
        await DeleteAsync($"{Crds}/cups.{group}");
        await UntilAsync($"{Crds}/cups.{group}", IsGone);
        await UntilAsync(service, IsGone);
        Assert.DoesNotContain(_server.Store.Content().Keys, key => key.Contains(group));
    }

    // Like the namespace controller, the story finalizes only a namespace that has the finalizer.
    private async Task NamespaceAsync(string name)
    {
        string path = $"/api/v1/namespaces/{name}";
        await CreateAsync("/api/v1/namespaces", name, """ "spec":{} """);
        await DeleteAsync(path);
        for (int attempt = 0; attempt < 2 && (await _server.Get(path)).Json["spec"].Has("finalizers"); attempt++)
        {
            await _server.Send("PUT", path + "/finalize", $$"""{"metadata":{"name":"{{name}}"},"spec":{} }""");
        }

        (await _server.Get(path)).Is(404);
    }

    private async Task RoleAsync(string name)
    {
        await CreateAsync(Roles, name, """
            "aggregationRule":{"clusterRoleSelectors":[{"matchLabels":{"rbac.authorization.k8s.io/aggregate-to-view":"true"}}]}
            """);
        await UntilAsync($"{Roles}/{name}", Has("configmaps"));
    }

    // The clock stands while one Service hands its address to another, so a failed step is repeated after the later ones.
    private async Task AddressAsync(int turn)
    {
        string address = (await _server.Get(Services + "/kubernetes")).Json["spec"].Text("clusterIP") + $"{turn:00}";
        string spec = $$""" "spec":{"clusterIP":"{{address}}","ports":[{"port":80}]} """;
        await CreateAsync(Services, "first", spec);
        await DeleteAsync(Services + "/first");
        await CreateAsync(Services, "second", spec);
        await UntilAsync($"{Networking}ipaddresses/{address}", Has("second"));
        await DeleteAsync(Services + "/second");
        _server.Time.Advance(TimeSpan.FromSeconds(5));
        await UntilAsync($"{Networking}ipaddresses/{address}", IsGone);
    }

    private async Task RangeAsync(int turn)
    {
        string path = $"{Networking}servicecidrs/c{turn}";
        await CreateAsync(Networking + "servicecidrs", $"c{turn}", $$""" "spec":{"cidrs":["172.20.{{turn}}.0/28"]} """);
        await UntilAsync(path, Is("Ready", "True"));
        await DeleteAsync(path);
        await UntilAsync(path, IsGone);
    }

    private async Task FlowSchemaAsync(string name)
    {
        const string Schemas = "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas";
        await CreateAsync(Schemas, name, """ "spec":{"priorityLevelConfiguration":{"name":"none"}} """);
        await UntilAsync($"{Schemas}/{name}", Is("Dangling", "True"));
    }

    private async Task PolicyAsync(string name)
    {
        const string Policies = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies";
        await CreateAsync(Policies, name, """
            "spec":{"validations":[{"expression":"true"}],
              "matchConstraints":{"resourceRules":[{"apiGroups":[""],"apiVersions":["v1"],"operations":["CREATE"],"resources":["secrets"]}]}}
            """);
        await UntilAsync($"{Policies}/{name}", Has("\"observedGeneration\":1"));
    }

    private async Task AggregatedApiAsync(string group)
    {
        const string Apis = "/apis/apiregistration.k8s.io/v1/apiservices";
        await CreateAsync(Apis, $"v1.{group}", $$"""
            "spec":{"group":"{{group}}","version":"v1","groupPriorityMinimum":1,"versionPriority":1,"service":{"namespace":"default","name":"none"} }
            """);
        await UntilAsync($"{Apis}/v1.{group}", Is("Available", "False"));
    }

    private async Task UntilStartedAsync()
    {
        await UntilAsync("/apis/apiregistration.k8s.io/v1/apiservices", Has("v1.authorization.k8s.io"));
        await UntilAsync(Roles + "/admin", Has("pods/log"));
        await UntilAsync(Networking + "ipaddresses", Has("parentRef"));
    }

    private void TimeOut(MemoryEtcd store, bool isApplied, Func<string, bool> fails)
    {
        void Hook(string call)
        {
            if (call.StartsWith("write:", StringComparison.Ordinal) && fails(call))
            {
                _failed = call;
                throw new EtcdException(EtcdErrorKind.Timeout, "etcdserver: request timed out");
            }
        }

        (store.Before, store.After) = (isApplied ? null : Hook, isApplied ? Hook : null);
    }

    /// <summary>Repeats a request until its effect shows, as a client does, and never after that.</summary>
    private Task RepeatAsync(Func<Task<TestAnswer>> request, string path, Func<TestAnswer, bool> isDone)
    {
        TestAnswer? last = null;
        return Wait.AdvancingAsync(
            () => _server.Time.Advance(TimeSpan.FromSeconds(10)), // A leaked address is free again after minutes.
            async () => (last = await request()).Code < 300 || isDone(await _server.Get(path)),
            () => $"after a failed {_failed}: {last?.Request}: {last?.Text}");
    }

    private Task CreateAsync(string collection, string name, string fields) => RepeatAsync(
        () => _server.Post(collection, $$"""{"metadata":{"name":"{{name}}"},{{fields}} }"""), $"{collection}/{name}", Has(name));

    private Task DeleteAsync(string path) =>
        RepeatAsync(() => _server.Send("DELETE", path, ""), path, static answer => IsGone(answer) || Has("deletionTimestamp")(answer));

    private Task UntilAsync(string path, Func<TestAnswer, bool> holds)
    {
        TestAnswer? last = null;
        return Wait.AdvancingAsync(
            Tick, async () => holds(last = await _server.Get(path)), () => $"after a failed {_failed}: {last?.Text}");
    }

    private void Tick() => _server.Time.Advance(TimeSpan.FromSeconds(1));
}
