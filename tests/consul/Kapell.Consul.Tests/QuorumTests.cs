using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Consul.Cluster;
using Kapell.Consul.Tables;
using Kapell.TestKit;

namespace Kapell.Consul.Tests;

/// <summary>Servers that move, die and leave. Kapell.Sim combines these faults on a model.</summary>
public sealed class QuorumTests
{
    [Fact]
    public async Task Servers_elect_a_leader_after_they_have_swapped_addresses_got_new_ones_and_a_key_or_all_left()
    {
        await using TestServers servers = new();
        await servers.FoundAsync();
        (TestAgent a, TestAgent b, TestAgent c) = (servers.All[0], servers.All[1], servers.All[2]);
        await servers.StopAsync();
        (a.AgentPort, b.AgentPort, c.AgentPort) = (b.AgentPort, c.AgentPort, a.AgentPort);
        (a.StorePort, b.StorePort, c.StorePort) = (b.StorePort, c.StorePort, a.StorePort);
        await servers.StartAsync();
        await TestServers.UntilVotersAsync(servers.All);

        await Task.WhenAll(servers.All.Select(static server => server.SendAsync("PUT", "agent/leave")));
        await servers.StopAsync();
        Array.ForEach(servers.All, static server => (server.AgentPort, server.StorePort) = (Ports.Next(), Ports.Next()));
        await servers.StartAsync("encrypt = \"AAAAAAAAAAAAAAAAAAAAAA==\"");
        await TestServers.UntilVotersAsync(servers.All);
        await c.UntilAsync("kv/k?raw", static answer => answer.Text == "v");
        Assert.Empty(servers.All.SelectMany(static server => Directory.GetDirectories(server.Data, "store.former-*")));
    }

    [Fact]
    public async Task A_server_with_a_damaged_log_gets_the_state_from_the_others()
    {
        await using TestServers servers = new();
        await servers.FoundAsync();
        TestAgent c = servers.All[2];
        foreach (string key in (string[])["victim", "later", "last"])
        {
            await c.PutAsync("kv/" + key, key);
            await c.UntilAsync($"kv/{key}?raw&stale", answer => answer.Text == key);
        }

        await c.StopAsync();
        string log = Directory.GetFiles(c.Data, "*.wal", SearchOption.AllDirectories).Order(StringComparer.Ordinal).First();
        byte[] bytes = File.ReadAllBytes(log);
        bytes[bytes.AsSpan().IndexOf("victim"u8)] ^= 1;
        File.WriteAllBytes(log, bytes);
        await c.StartAsync();

        await Wait.UntilAsync(() => Directory.GetDirectories(c.Data, "store.former-*").Length == 1);
        await c.UntilAsync("kv/victim?raw&stale", static answer => answer.Text == "victim");
        await TestServers.UntilVotersAsync(servers.All);
    }

    [Fact]
    public async Task A_dead_server_is_dropped_once_it_is_replaced_and_an_operator_removes_others_at_once()
    {
        await using TestServers servers = new();
        await servers.FoundAsync();
        (TestAgent a, TestAgent b, TestAgent c) = (servers.All[0], servers.All[1], servers.All[2]);
        JsonNode settings = (await a.GetAsync("operator/autopilot/configuration")).Json;
        settings["MinQuorum"] = 3;
        string change = $"operator/autopilot/configuration?cas={settings["ModifyIndex"]}";
        Assert.Equal("true", (await a.PutAsync(change, settings.ToJsonString())).Text);
        Assert.Equal("false", (await a.PutAsync(change, settings.ToJsonString())).Text);

        await c.StopAsync();
        await Wait.UntilAsync(async () => (await a.GetAsync("operator/autopilot/health")).Status == 429);
        await using TestAgent d = new("d", servers.Configuration);
        await d.StartAsync();
        await TestServers.UntilVotersAsync(a, b, d);
        await c.StartAsync();
        await TestServers.UntilVotersAsync(a, b, c, d);

        string id = File.ReadAllText(Path.Combine(a.Data, "node-id"));
        Assert.Equal(200, (await b.SendAsync("POST", "operator/raft/transfer-leader?id=" + id)).Status);
        await d.StopAsync();
        await b.UntilWritesAsync();
        await b.PutAsync("agent/force-leave/d?prune");
        Assert.Equal(3, (await b.GetAsync("operator/raft/configuration")).Json["Servers"]!.AsArray().Count);
        await b.UntilAsync("agent/members", static answer => answer.Json.AsArray().Count == 3);

        await c.StopAsync();
        await b.UntilWritesAsync();
        Assert.Equal(200, (await b.SendAsync("DELETE", $"operator/raft/peer?address=127.0.0.1:{c.StorePort}")).Status);
        await TestServers.UntilVotersAsync(a, b);
    }
}

public sealed class RecoveryTests
{
    [Fact]
    public async Task Survivors_give_stale_reads_and_a_snapshot_and_with_peers_json_go_on_from_the_newest_log()
    {
        await using TestServers servers = new();
        await servers.FoundAsync();
        (TestAgent a, TestAgent b, TestAgent c) = (servers.All[0], servers.All[1], servers.All[2]);
        await a.UntilAsync("kv/k?stale", static answer => answer.Status == 200);
        await a.PutAsync("agent/leave");
        await b.UntilWritesAsync();
        await b.PutAsync("kv/k", "newest");
        await b.GetAsync("kv/k");
        await servers.StopAsync();

        // The server that has left has no vote.
        await a.StartAsync();
        Answer stale = await a.UntilAsync("kv/k?stale&raw", static answer => answer.Status == 200);
        Assert.Equal("false", stale.Headers["X-Consul-KnownLeader"]);
        Assert.Equal(200, (await a.GetAsync("snapshot?stale")).Status);
        await a.UntilAsync("agent/members?filter=Status==4", static answer => answer.Json.AsArray().Count == 2);
        await a.StopAsync();

        TestAgent[] survivors = [a, b];
        string peers = JsonSerializer.Serialize(survivors.Select(static s =>
            new { id = File.ReadAllText(Path.Combine(s.Data, "node-id")), address = $"127.0.0.1:{s.StorePort}", non_voter = false }));
        Array.ForEach(servers.All, server => File.WriteAllText(PeersOf(server), peers));
        await servers.StartAsync();
        Assert.Equal(1, await c.Ended);
        Assert.Contains("does not list this server", c.Log);
        await TestServers.UntilVotersAsync(survivors);
        await a.UntilAsync("kv/k?raw", static answer => answer.Text == "newest");
        Assert.DoesNotContain(survivors, static server => File.Exists(PeersOf(server)));
    }

    [Fact]
    public async Task The_holder_of_a_lock_gets_errors_while_its_agent_is_cut_off()
    {
        await using TestAgent server = await TestAgent.DevAsync(), client = new("client", server.Join);
        await client.StartAsync();
        await server.UntilAsync("catalog/node/client", static answer => answer.Text != "null");
        string session = await client.SessionAsync("""{"TTL":"1h"}""");
        await client.PutAsync($"kv/lock?acquire={session}");
        ulong index = (await client.GetAsync("kv/lock")).Index;
        await server.StopAsync();
        using (TcpListener silent = new(IPAddress.Loopback, server.AgentPort))
        {
            silent.Start();
            await Wait.UntilAsync(async () => (await client.GetAsync($"kv/lock?consistent&index={index}")).Text == "No cluster leader");
            Assert.Equal("No cluster leader", (await client.SendAsync("PUT", "session/renew/" + session)).Text);
            Assert.True(ServerPool.ContactMax < Expiry.SilenceMax * 2 / 3);
        }

        await server.StartAsync();
        await client.UntilAsync("kv/lock", static answer => answer.Status == 200);
    }

    [Fact]
    public async Task A_client_that_knows_only_old_addresses_is_told_the_new_ones()
    {
        await using TestAgent server = await TestAgent.DevAsync(), client = new("client", server.Join);
        await client.StartAsync();
        await server.UntilAsync("catalog/node/client", static answer => answer.Text != "null");
        await server.StopAsync();
        server.AgentPort = Ports.Next();
        await server.StartAsync();
        await client.UntilWritesAsync();
        Assert.Contains($"{server.AgentPort}", File.ReadAllText(Path.Combine(client.Data, "agent.json")));
    }

    [Fact]
    public async Task The_reset_index_allows_one_more_bootstrap()
    {
        await using TestAgent agent = await TestAgent.DevAsync("acl { enabled = true, default_policy = \"deny\" }");
        await agent.PutAsync("acl/bootstrap");
        string index = (await agent.SendAsync("PUT", "acl/bootstrap")).Text.Split("reset index: ")[1].TrimEnd(')');
        string file = Path.Combine(agent.Data, "acl-bootstrap-reset");
        File.WriteAllText(file, index + "0");
        Assert.Equal(403, (await agent.SendAsync("PUT", "acl/bootstrap")).Status);
        File.WriteAllText(file, index + "\n");
        await agent.PutAsync("kv/k", "v", (string)(await agent.PutAsync("acl/bootstrap")).Json["SecretID"]!);
        Assert.Equal(403, (await agent.SendAsync("PUT", "acl/bootstrap")).Status);
    }

    private static string PeersOf(TestAgent server) => Path.Combine(server.Data, "raft", "peers.json");
}
