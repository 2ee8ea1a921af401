using System.Net;
using System.Net.Sockets;
using System.Text.Json.Nodes;
using Kapell.TestKit;

namespace Kapell.Consul.Tests;

/// <summary>One server, through its ports.</summary>
public sealed class AgentTests
{
    [Fact]
    public async Task A_blocking_query_returns_for_its_own_key_only_and_for_its_deletion()
    {
        await using TestAgent agent = await TestAgent.DevAsync();
        await agent.PutAsync("kv/app/a", "1");
        ulong index = (await agent.GetAsync("kv/app?recurse")).Index;
        Task<Answer> tree = agent.GetAsync($"kv/app?recurse&index={index}"), missing = agent.GetAsync($"kv/app/b?index={index}");
        await agent.UntilAsync("agent/metrics", static a => (int)a.Json["Gauges"]![1]!["Value"]! == 2);
        await agent.PutAsync("kv/other", "1");
        await agent.PutAsync("kv/app/a", "1");
        await agent.SendAsync("DELETE", "kv/app/a");
        Assert.Equal((404, index + 2), ((await tree).Status, (await tree).Index));
        await agent.PutAsync("kv/app/b", "2");
        Assert.Equal("Mg==", (string)(await missing).Json[0]!["Value"]!);
    }

    [Fact]
    public async Task Keys_locks_and_registrations_outlast_a_restart()
    {
        await using TestAgent agent = await TestAgent.DevAsync();
        string session = await agent.SessionAsync("""{"TTL":"1h"}""");
        await agent.PutAsync($"kv/lock?acquire={session}", "v");
        await agent.PutAsync("agent/service/register", """{"Name":"web","Check":{"TTL":"1h"}}""");
        await agent.PutAsync("agent/check/pass/service:web");
        foreach (string key in (string[])["t/\U0001F600", "t/\uFF21", "t/a", "t/b", "u"])
        {
            await agent.PutAsync("kv/" + key);
        }

        await agent.PutAsync("txn",
            """[{"KV":{"Verb":"delete-tree","Key":"t/"}},{"KV":{"Verb":"set","Key":"t/b"}},{"KV":{"Verb":"set","Key":"t/\uFF21"}}]""");
        Answer keys = await agent.GetAsync("kv/?recurse");
        Answer health = await agent.UntilAsync("health/service/web?passing", static a => a.Json.AsArray().Count == 1);
        await agent.StopAsync();
        await agent.StartAsync();
        Answer again = await agent.GetAsync("kv/?recurse");
        Assert.Equal((keys.Text, keys.Index), (again.Text, again.Index));
        Assert.Equal(["lock", "t/b", "t/\uFF21", "u"], again.Json.AsArray().Select(static k => (string)k!["Key"]!));
        Assert.Equal(health.Text, (await agent.GetAsync("health/service/web?passing")).Text);
        await agent.PutAsync("session/renew/" + session);
    }

    [Fact]
    public async Task A_session_ends_after_twice_its_TTL_and_frees_its_lock()
    {
        await using TestAgent agent = await TestAgent.DevAsync("session_ttl_min = \"1s\"");
        long began = TimeProvider.System.GetTimestamp();
        string session = await agent.SessionAsync("""{"TTL":"2s","LockDelay":"0s"}""");
        await agent.PutAsync($"kv/lock?acquire={session}");
        await agent.UntilAsync("kv/lock", static a => a.Json[0]!["Session"] is null);
        Assert.True(TimeProvider.System.GetElapsedTime(began) > TimeSpan.FromSeconds(3));
        Assert.Equal(404, (await agent.SendAsync("PUT", "session/renew/" + session)).Status);
    }

    [Fact]
    public async Task Checks_follow_their_targets_and_a_critical_instance_leaves_DNS()
    {
        await using TestAgent agent = await TestAgent.DevAsync("enable_script_checks = true");
        using TcpListener listener = new(IPAddress.Loopback, Ports.Next());
        listener.Start();
        await agent.PutAsync("agent/service/register",
            $$$"""{"Name":"db","Check":{"TCP":"{{{listener.LocalEndpoint}}}","Interval":"1s"}}""");
        (string Fields, string Status)[] checks =
        [
            ($"\"HTTP\":\"{agent.Url}/v1/status/leader\"", "passing"), ($"\"HTTP\":\"{agent.Url}/v1/nothing\"", "critical"),
            ("\"HTTP\":\"no url\"", "critical"),
            ("\"Args\":[\"true\"]", "passing"), ("\"Args\":[\"false\"]", "warning"), ("\"Args\":[\"/no/such\"]", "critical"),
            ("\"Args\":[\"sleep\",\"60\"],\"Timeout\":\"100ms\"", "critical"), ("\"GRPC\":\"127.0.0.1:1\"", "critical"),
            ("\"AliasService\":\"db\"", "passing"),
            ("\"AliasService\":\"none\"", "critical"), ("\"TTL\":\"100ms\"", "critical"),
        ];
        foreach ((int i, (string fields, string status)) in checks.Index())
        {
            await agent.PutAsync("agent/service/register",
                $$$"""{"Name":"s{{{i}}}","Check":{{{{fields}}},"Interval":"1s","Status":"{{{(status == "passing" ? "critical" : "passing")}}}"}}""");
        }

        foreach ((int i, (_, string status)) in checks.Index())
        {
            await agent.UntilAsync($"health/checks/s{i}", a => a.Json.AsArray().Count > 0 && (string)a.Json[0]!["Status"]! == status);
        }

        Assert.Equal("NoError 127.0.0.1", await agent.DigAsync("db.service.consul"));
        listener.Stop();
        await agent.UntilAsync("health/checks/s8", static a => (string)a.Json[0]!["Status"]! == "critical");
        Assert.Equal("NoSuchName", await agent.DigAsync("db.service.consul"));
    }

    [Fact]
    public async Task A_reload_replaces_services_and_watches_and_a_bad_file_changes_nothing()
    {
        await using TestAgent agent = await TestAgent.DevAsync("service { name = \"old\" }");
        string seen = Path.Combine(agent.Folder, "seen"), head = "server = true\nbootstrap = true\n";
        await agent.PutAsync("agent/service/register", """{"Name":"registered"}""");
        File.WriteAllText(agent.ConfigFile, head + $$"""
            services = [{ name = "new" }]
            watches = [
              { type = "key", key = "k", args = ["sh", "-c", "cat >>{{seen}}; echo $CONSUL_INDEX >>{{seen}}"] },
              { type = "keyprefix", prefix = "k", handler_type = "http", http_handler_config { path = "{{agent.Url}}/v1/kv/copy", method = "PUT" } },
            ]
            """);
        await agent.PutAsync("agent/reload");
        await agent.PutAsync("kv/k", "v");
        ulong index = (await agent.GetAsync("kv/k")).Index;
        await agent.UntilAsync("kv/copy?raw", static a => a.Text.Contains("dg==", StringComparison.Ordinal));
        await Wait.UntilAsync(
            () => Task.FromResult(File.Exists(seen) && File.ReadAllText(seen).EndsWith($"}}\n{index}\n", StringComparison.Ordinal)),
            () => agent.Log);
        File.WriteAllText(agent.ConfigFile, head + "service { name = \"third\" }\nservic = 1");
        Assert.Contains("servic is unknown", (await agent.SendAsync("PUT", "agent/reload")).Text);
        await agent.UntilAsync("catalog/services",
            static a => a.Json.AsObject().Select(static s => s.Key).Order().SequenceEqual(["consul", "new", "registered"]));
    }

    [Fact]
    public async Task A_snapshot_replaces_the_state_at_once_and_a_damaged_one_changes_nothing()
    {
        await using TestAgent source = await TestAgent.DevAsync(name: "source"), target = await TestAgent.DevAsync();
        for (int i = 0; i < 8; i++)
        {
            await source.PutAsync($"kv/big/{i}", new string('x', 400_000));
        }

        byte[] snapshot = await source.SnapshotAsync();
        await target.PutAsync("kv/mine", "1");
        await target.PutAsync("agent/service/register", """{"Name":"web"}""");
        Task<Answer> waiting = target.GetAsync($"kv/mine?index={(await target.GetAsync("kv/mine")).Index}");
        Assert.Equal(500, (await target.SendAsync("PUT", "snapshot",
            content: new ByteArrayContent(snapshot[..(snapshot.Length / 2)]))).Status);
        Assert.Equal(200, (await target.GetAsync("kv/mine")).Status);
        Assert.Equal(200, (await target.SendAsync("PUT", "snapshot", content: new ByteArrayContent(snapshot))).Status);
        Assert.Equal(404, (await waiting).Status);
        await target.UntilAsync("catalog/service/web", static a => a.Json.AsArray().Count == 1);
        await target.StopAsync();
        await target.StartAsync();
        Assert.Equal(Enumerable.Range(0, 8).Select(static i => $"big/{i}"),
            (await target.GetAsync("kv/?keys")).Json.AsArray().GetValues<string>());
    }

    [Fact]
    public async Task Clients_cannot_reach_the_routes_of_agents_nor_the_port_of_agents()
    {
        await using TestAgent agent = await TestAgent.DevAsync("acl { enabled = true, default_policy = \"deny\" }");
        Assert.Equal(404, (await agent.SendAsync("PUT", "kapell/heartbeat", "{}")).Status);
        Assert.Equal(404, (await agent.SendAsync("PUT", "%6bapell/sync", "{}")).Status);
        using HttpClient http = new(new SocketsHttpHandler { UseProxy = false });
        Assert.Equal(HttpStatusCode.Forbidden, (await http.GetAsync($"http://127.0.0.1:{agent.AgentPort}/v1/kapell/members")).StatusCode);
        JsonNode first = (await agent.PutAsync("acl/bootstrap")).Json;
        await agent.PutAsync("kv/a", "1", (string)first["SecretID"]!);
        Assert.Equal(403, (await agent.SendAsync("PUT", "acl/bootstrap")).Status);
        Assert.Equal(403, (await agent.SendAsync("PUT", "snapshot", "x")).Status);
    }

    [Theory]
    [InlineData("auto_config { enabled = true }", "auto_config.enabled is not supported")]
    [InlineData("acl { enabled = true, default_polcy = \"deny\" }", "acl.default_polcy is unknown")]
    [InlineData("acl { default_policy = \"deny\" }", "need acl.enabled")]
    [InlineData("verify_incoming = true", "need ca_file")]
    [InlineData("encrypt = \"short\"", "16, 24 or 32")]
    [InlineData("check { name = \"c\", args = [\"true\"], interval = \"1s\" }", "Scripts are disabled")]
    [InlineData("server = \n", "config.hcl: line 2")]
    [InlineData("retry_join = [\"provider=gce tag=x\"]", "cloud auto-join")]
    public async Task A_setting_that_would_not_act_is_refused(string configuration, string reason)
    {
        await using TestAgent agent = new("n", configuration);
        await agent.StartAsync();
        Assert.Equal(1, await agent.Ended);
        Assert.Contains(reason, agent.Log);
    }

    [Fact]
    public async Task A_recursor_may_have_a_name()
    {
        await using TestAgent other = await TestAgent.DevAsync("domain = \"other\"");
        await other.UntilAsync("catalog/nodes", static nodes => nodes.Json.AsArray().Count == 1);
        await using TestAgent agent = await TestAgent.DevAsync($"recursors = [\"localhost:{other.DnsPort}\"]");

        // A forwarded question has a short deadline, which a busy machine can miss.
        await Wait.ForAsync(() => agent.DigAsync("n1.node.other"), static answer => answer == "NoError 127.0.0.1");
    }

    [Fact]
    public async Task The_data_folder_of_Consul_is_refused()
    {
        await using TestAgent agent = new("n", "server = true\nbootstrap = true");
        File.WriteAllText(Path.Combine(Directory.CreateDirectory(Path.Combine(agent.Data, "raft")).FullName, "raft.db"), "");
        await agent.StartAsync();
        Assert.Equal(1, await agent.Ended);
        Assert.Contains("consul migrate", agent.Log);
    }
}
