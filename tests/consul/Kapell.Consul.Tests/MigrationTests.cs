namespace Kapell.Consul.Tests;

/// <summary>The command that copies from a running Consul.</summary>
public sealed class MigrationTests
{
    private const string Secret = "10000000-0000-0000-0000-00000000000b";

    [Fact]
    public async Task Consuls_data_is_copied_and_a_difference_is_replaced_only_on_request()
    {
        await using TestAgent source = await TestAgent.DevAsync(CommandTests.Acls, TestAgent.Peer);
        await using TestAgent target = await TestAgent.DevAsync(CommandTests.Acls), open = await TestAgent.DevAsync();
        await FillAsync(source);
        string[] migrate = ["migrate", "-from", source.Url, "-from-token", "root"];
        Assert.Equal(2, (await TestCommand.RunAsync(target, [.. migrate, "-compare"])).Code);
        Assert.Contains("global-management", (await TestCommand.RunAsync(target, [.. migrate, "-from-token", Secret])).Errors);
        Assert.Contains("target has none", (await TestCommand.RunAsync(open, migrate)).Errors);
        Assert.Contains("agent of Kapell", (await TestCommand.RunAsync(source, migrate)).Errors);

        await TestCommand.SucceedAsync(target, migrate);
        Assert.Equal(await TestCommand.SucceedAsync(source, "kv", "export"), await TestCommand.SucceedAsync(target, "kv", "export"));
        await target.PutAsync("agent/service/register", """{"Name":"web"}""", Secret);
        Assert.Equal("web", (string?)(await target.GetAsync("query/q/execute")).Json["Service"]);
        Assert.Equal(5432, (int)(await target.GetAsync("health/service/db?passing", "root")).Json[0]!["Service"]!["Port"]!);
        Assert.DoesNotContain("fleeting", (await target.GetAsync("acl/tokens", "root")).Text);
        Assert.Equal("Allowed\n", await TestCommand.SucceedAsync(target, "intention", "check", "web", "db"));

        await target.PutAsync("kv/app/a", "newer", Secret);
        Outcome kept = await TestCommand.RunAsync(target, migrate);
        Assert.Equal((2, "keys: \"app/a\" has other content; -overwrite replaces it\n"), (kept.Code, kept.Errors));
        Assert.Equal("newer", (await target.GetAsync("kv/app/a?raw")).Text);
        await TestCommand.SucceedAsync(target, [.. migrate, "-overwrite"]);
        Assert.Equal("1", (await target.GetAsync("kv/app/a?raw")).Text);

        Assert.Equal("http", (string?)(await target.GetAsync("config/service-defaults/web", "root")).Json["Protocol"]);
        await source.PutAsync("config", """{"Kind":"service-router","Name":"web"}""", "root");
        await source.PutAsync("acl/create", """{"Name":"old","Type":"client","Rules":"operator = \"read\""}""", "root");

        // Consul gives a legacy token its accessor up to a second later.
        await source.UntilAsync("acl/tokens", static list => list.Json.AsArray().All(static t => (string?)t!["AccessorID"] != ""), "root");
        string refusals = (await TestCommand.RunAsync(target, migrate)).Errors;
        Assert.Contains("\"service-router web\" is missing", refusals);
        Assert.Contains("\"old\" is a legacy token", refusals);
    }

    [Fact]
    public async Task Odd_keys_and_policies_are_copied_and_the_rest_is_named()
    {
        await using TestAgent source = await TestAgent.DevAsync(CommandTests.Acls, TestAgent.Peer);
        await using TestAgent target = await TestAgent.DevAsync(CommandTests.Acls);
        await source.UntilAsync("acl/tokens", static answer => answer.Json.AsArray().Count == 2, "root");
        string[] keys = ["caf%E9", "caf%E8", "caf%EF%BF%BD", "%C3%A4/%FF%20%C3"];
        await Task.WhenAll(keys.Select(key => source.PutAsync("kv/" + key, key, "root")));
        string[] policies = File.ReadAllLines(TestKit.Checkout.PathOf("tests/consul/Kapell.Consul.Tests/policies.txt"));
        foreach ((int i, string rules) in policies.Index())
        {
            await source.PutAsync("acl/policy", System.Text.Json.JsonSerializer.Serialize(new { Name = $"p{i}", Rules = rules }), "root");
        }

        await source.PutAsync("agent/service/register", """{"Name":"web","Check":{"TTL":"1h"}}""", "root");
        await source.UntilAsync("health/checks/web", static checks => checks.Json.AsArray().Count == 1, "root");

        Outcome outcome = await TestCommand.RunAsync(target, ["migrate", "-from", source.Url, "-from-token", "root"]);
        Assert.True(outcome.Code == 0, $"{outcome}");
        Assert.Contains("Not copied: the service \"web\" of the agent \"n1\"", outcome.Output);
        Assert.DoesNotContain("has everything", outcome.Output);
        Assert.Contains("no effect: key_prefx", outcome.Errors);
        Assert.Equal(keys, await Task.WhenAll(keys.Select(async key => (await target.GetAsync($"kv/{key}?raw", "root")).Text)));
        string[] typos = [policies[0], """key_prefx "a" { policy = "read" }""", """{"operator":"read"},"key":{"a":{"policy":"deny"}}}"""];
        Assert.All(typos, static rules => Assert.Throws<ConsulException>(() => Access.Rights.Validate(rules)));
    }

    [Fact]
    public async Task An_agent_takes_over_the_registrations_in_Consuls_folder_once()
    {
        await using TestAgent consul = new("n1", "", TestAgent.Peer) { KeepsFiles = true }, ours = new("n1", "");
        await consul.StartAsync();
        await consul.PutAsync("agent/service/register", $$$"""
            {"Name":"web","Tags":["a"],"Port":80,"Checks":[{"HTTP":"{{{ours.Url}}}","Interval":"1s"},{"TTL":"1h"}],
             "Connect":{"SidecarService":{"Port":{{{TestKit.Ports.Next()}}} } } }
            """);
        await consul.PutAsync("agent/maintenance?enable=true&reason=work");
        string[] routes = ["agent/services", "agent/checks"];
        async Task<string[]> NamesAsync(TestAgent agent) => [.. (await Task.WhenAll(routes.Select(route => agent.GetAsync(route))))
            .SelectMany(static all => all.Json.AsObject()).Select(static one => $"{one.Key} {one.Value!["Port"]} {one.Value["Notes"]}")];
        string[] expected = await NamesAsync(consul);
        await consul.StopAsync();
        Directory.CreateDirectory(ours.Data);
        Array.ForEach(["services", "checks"], kind => Directory.Move(Path.Combine(consul.Data, kind), Path.Combine(ours.Data, kind)));

        await ours.StartAsync();
        Assert.DoesNotContain("Consul's", ours.Log);
        Assert.Equal(expected, await NamesAsync(ours));
        await ours.UntilAsync("agent/checks", static all => (string?)all.Json["service:web:1"]!["Status"] == "passing");
        await ours.PutAsync("agent/check/pass/service:web:2");
        await ours.PutAsync("agent/service/deregister/web");
        await ours.RestartAsync("");
        Assert.Equal("{}", (await ours.GetAsync("agent/services")).Text);
    }

    private static async Task FillAsync(TestAgent consul)
    {
        await consul.UntilAsync("acl/tokens", static answer => answer.Json.AsArray().Count == 2, "root");
        string[][] commands =
        [
            ["kv", "put", "-flags", $"{ulong.MaxValue}", "app/a", "1"],
            ["kv", "put", "-base64", "ä ?#%/", "/wA="],
            ["acl", "policy", "create", "-name", "app", "-rules", """key_prefix "app/" { policy = "write" }"""],
            ["acl", "role", "create", "-name", "r", "-policy-name", "app", "-service-identity", "web"],
            ["acl", "token", "create", "-role-name", "r", "-secret", Secret, "-expires-ttl", "1h"],
            ["acl", "token", "update", "-id", "anonymous", "-policy-name", "app"],
            ["acl", "token", "create", "-role-name", "r", "-description", "fleeting", "-expires-ttl", "1m"],
            ["intention", "create", "web", "db"],
        ];
        foreach (string[] command in commands)
        {
            await TestCommand.SucceedAsync(consul, command);
        }

        await consul.PutAsync("config", """{"Kind":"service-defaults","Name":"web","Protocol":"http","MeshGateway":{"Mode":"none"}}""", "root");
        await consul.PutAsync("catalog/register", """
            { "Node": "rds", "Address": "db.example.test", "NodeMeta": { "a": "b" }, "Service": { "Service": "db", "Port": 5432 },
              "Check": { "Name": "c", "ServiceID": "db", "Status": "passing", "Definition": { "TCP": "127.0.0.1:1", "Interval": "5s" } } }
            """, "root");
        await consul.PutAsync("txn", """[{"KV":{"Verb":"set","Key":"a//../b"}}]""", "root");
        await consul.SendAsync("POST", "query", """{"Name":"q","Token":"root","Service":{"Service":"web","Near":"_ip"}}""", "root");
    }
}
