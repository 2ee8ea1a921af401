using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Machinery;
using Kapell.TestKit;
using Microsoft.AspNetCore.Http;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests a server that caches only the outlines of large Secrets, beside one on the same store that caches them whole.</summary>
public sealed class ColdObjectTests
{
    private const string Secrets = "/api/v1/namespaces/default/secrets", Json = "application/json";
    private const string Table = Json + ";as=Table;g=meta.k8s.io;v=v1";

    [Fact]
    public async Task Every_form_of_a_list_is_the_same_and_only_those_with_values_read_the_store()
    {
        await using TestServer whole = await TestServer.StartAsync();
        await CreateAsync(whole, "a", 'A');
        await using TestServer cold = await StartColdAsync(whole.Store);
        await CreateAsync(cold, "b", 'B');
        (string Query, string Accept, bool HasValues)[] forms =
        [
            ("", Json, true), ("?pretty=true", Json, true), ("?labelSelector=name%3Db&fieldSelector=type%3Dx/y", Json, true),
            ("?includeObject=Object", Table, true), ("", Table, false),
            ("", Json + ";as=PartialObjectMetadataList;g=meta.k8s.io;v=v1", false),
        ];
        int reads = 0;
        whole.Store.Before = call => reads += call.Contains("/secrets/default/b", StringComparison.Ordinal) ? 1 : 0;
        foreach ((string query, string accept, bool hasValues) in forms)
        {
            JsonObject expected = (await whole.Get(Secrets + query, ("Accept", accept))).Is(200).Json;
            GC.Collect();
            reads = 0;
            JsonObject actual = (await cold.Get(Secrets + query, ("Accept", accept))).Is(200).Json;
            Assert.Equal((expected["items"] ?? expected["rows"])!.ToJsonString(), (actual["items"] ?? actual["rows"])!.ToJsonString());
            Assert.True(hasValues || reads == 0, accept);
        }

        byte[] protobuf = (await cold.Get(Secrets, ("Accept", "application/vnd.kubernetes.protobuf"))).Is(200).Bytes;
        Assert.True(protobuf.AsSpan().IndexOf(Convert.FromBase64String(ValueOf('B'))) > 0);
    }

    [Fact]
    public async Task Pages_and_patches_have_the_values_of_their_own_revision()
    {
        await using TestServer cold = await StartColdAsync(new MemoryEtcd());
        await CreateAsync(cold, "a", 'A');
        await CreateAsync(cold, "b", 'B');
        string next = (string)(await cold.Get(Secrets + "?limit=1")).Is(200).Json["metadata"]!["continue"]!;
        JsonObject patch = new() { ["data"] = new JsonObject { ["release"] = ValueOf('C') } };
        JsonObject patched = (await cold.Patch(Secrets + "/b", "application/merge-patch+json", patch.ToJsonString())).Is(200).Json;
        Assert.Equal("eA==", (string?)patched["data"]!["small"]);

        GC.Collect();
        Assert.Equal([ValueOf('B')], ValuesOf(await cold.Get($"{Secrets}?limit=1&continue={Uri.EscapeDataString(next)}")));
        Assert.Equal(ValueOf('A'), (string?)(await cold.Get(Secrets + "/a?resourceVersion=0")).Is(200).Json["data"]!["release"]);
        Assert.Equal([ValueOf('A'), ValueOf('C')], ValuesOf(await cold.Get(Secrets)));
        Assert.Equal("Success", (string?)(await cold.Send("DELETE", Secrets, "")).Is(200).Json["status"]);
        Assert.Empty(ValuesOf(await cold.Get(Secrets)));
    }

    [Fact]
    public async Task A_watch_from_the_past_sends_each_version_whole()
    {
        await using TestServer cold = await StartColdAsync(new MemoryEtcd());
        string from = (string)(await cold.Get(Secrets)).Is(200).Json["metadata"]!["resourceVersion"]!;
        await CreateAsync(cold, "a", 'A');
        (await cold.Send("DELETE", Secrets + "/a", "")).Is(200);
        await CreateAsync(cold, "a", 'B');
        (await cold.Get(Secrets)).Is(200);

        GC.Collect();
        await using TestSocket watch = await cold.OpenSocket($"{Secrets}?watch=true&resourceVersion={from}");
        List<long> versions = [];
        foreach ((string type, char letter) in ((string, char)[])[("ADDED", 'A'), ("DELETED", 'A'), ("ADDED", 'B')])
        {
            JsonNode change = JsonNode.Parse((await watch.ReadAsync())!)!;
            Assert.Equal((type, ValueOf(letter)), ((string?)change["type"], (string?)change["object"]!["data"]!["release"]));
            versions.Add(long.Parse((string)change["object"]!["metadata"]!["resourceVersion"]!));
        }

        Assert.Equal(versions.Distinct().Order(), versions);
    }

    [Fact]
    public async Task A_server_starts_although_the_store_has_lost_a_value()
    {
        await using TestServer first = await TestServer.StartAsync();
        await CreateAsync(first, "a", 'A');
        await CreateAsync(first, "b", 'B');
        first.Store.Damaged = "/registry/secrets/default/a";
        await using TestServer second = await StartColdAsync(first.Store);
        TestAnswer list = await second.Get(Secrets);
        Assert.Equal([ValueOf('B')], ValuesOf(list));
        Assert.Contains("default/a", Assert.Single(list.Warnings), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_value_that_is_repaired_after_the_start_reaches_the_lists()
    {
        await using TestServer first = await TestServer.StartAsync();
        await CreateAsync(first, "a", 'A');
        first.Store.Damaged = "/registry/secrets/default/a";
        await using TestServer second = await StartColdAsync(first.Store);
        second.Time.Advance(TimeSpan.FromMinutes(1));
        Assert.Empty(ValuesOf(await second.Get(Secrets)));

        first.Store.Damaged = null;
        TestAnswer list = await Wait.ForAsync(() =>
        {
            second.Time.Advance(TimeSpan.FromSeconds(1));
            return second.Get(Secrets);
        }, static answer => ValuesOf(answer).Any());
        Assert.Equal([ValueOf('A')], ValuesOf(list));
        Assert.Empty(list.Warnings);
    }

    [Fact]
    public async Task An_object_whose_value_is_lost_is_deleted_only_with_the_right_to_skip_admission()
    {
        await using TestServer first = await TestServer.StartAsync();
        await CreateAsync(first, "a", 'A');
        const string Rbac = "/apis/rbac.authorization.k8s.io/v1/namespaces/default/";
        (await first.Post(Rbac + "roles",
            """{"metadata":{"name":"r"},"rules":[{"apiGroups":[""],"resources":["secrets"],"verbs":["delete"]}]}""")).Is(201);
        (await first.Post(Rbac + "rolebindings",
            """{"metadata":{"name":"r"},"roleRef":{"kind":"Role","name":"r"},"subjects":[{"kind":"User","name":"alice"}]}""")).Is(201);
        first.Store.Damaged = "/registry/secrets/default/a";
        await using TestServer second = await StartColdAsync(first.Store);

        TestAnswer refused = await second.Send("DELETE", Secrets + "/a", "", ("Authorization", "Bearer alice"));
        Assert.Contains("unsafe-delete-ignore-read-errors", refused.Is(403).Message, StringComparison.Ordinal);
        (await second.Send("DELETE", Secrets + "/a", """{"preconditions":{"uid":"1"}}""")).Is(500);
        (await second.Send("DELETE", Secrets + "/a?dryRun=All", "")).Is(200);
        Assert.Equal("StorageReadError", (string?)(await second.Get(Secrets + "/a")).Is(500).Json["reason"]);
        Assert.Single((await second.Send("DELETE", Secrets + "/a", "")).Is(200).Warnings);
        (await second.Get(Secrets + "/a")).Is(404);
    }

    [Fact]
    public void Large_bodies_beyond_the_budget_are_refused_and_small_ones_never()
    {
        BodyBudget budget = new(1 << 20);
        DefaultHttpContext first = new(), second = new();
        budget.Charge(first, 1 << 20);
        budget.Charge(first, 3 << 20);
        budget.Charge(second, 1000);
        Assert.Equal(429, Assert.Throws<StatusException>(() => budget.Charge(second, 100_000)).Code);
        budget.Release(first);
        budget.Charge(second, 3 << 20);
    }

    private static Task<TestServer> StartColdAsync(MemoryEtcd store) =>
        TestServer.StartAsync(static options => options with { WholeBytesMax = 0 }, store: store);

    private static string ValueOf(char letter) => new(letter, 8000);

    private static IEnumerable<string?> ValuesOf(TestAnswer list) =>
        list.Is(200).Json["items"]!.AsArray().Select(static item => (string?)item!["data"]!["release"]);

    private static async Task CreateAsync(TestServer server, string name, char letter)
    {
        JsonObject secret = new()
        {
            ["data"] = new JsonObject { ["release"] = ValueOf(letter), ["small"] = "eA==" },
            ["metadata"] = new JsonObject { ["name"] = name, ["labels"] = new JsonObject { ["name"] = name } },
            ["type"] = "x/y",
        };
        (await server.Post(Secrets, secret.ToJsonString())).Is(201);
    }
}
