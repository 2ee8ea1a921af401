using System.Text.Json.Nodes;
using Kapell.TestKit;

namespace Kapell.Consul.Tests;

/// <summary>Large writes, lost files and bad messages.</summary>
public sealed class BadDayTests
{
    [Fact]
    public async Task A_session_with_more_values_than_one_commit_takes_releases_them_all()
    {
        await using TestAgent agent = await TestAgent.DevAsync("limits { kv_max_value_size = 16777216 }");
        string session = await agent.SessionAsync("""{"LockDelay":"1ms"}""");
        foreach (int i in Enumerable.Range(0, 3))
        {
            await agent.PutAsync($"kv/big/{i}?acquire={session}", new string('x', 16 << 20));
        }

        await agent.PutAsync("session/destroy/" + session);
        string next = await agent.SessionAsync();
        await Wait.UntilAsync(async () => (await agent.SendAsync("PUT", $"kv/big/2?acquire={next}")).Text == "true", () => agent.Log);
        string reads = string.Join(',', Enumerable.Repeat("""{"KV":{"Verb":"get-tree","Key":""}}""", 2));
        Assert.Contains("results are larger", (await agent.SendAsync("PUT", "txn", $"[{reads}]")).Text);
        Assert.DoesNotContain("no longer the leader", agent.Log);
    }

    /// <summary>The mirror leaves large values in the store, whose history is compacted after 32 MiB.</summary>
    [Fact]
    public async Task A_large_value_is_read_after_a_compaction_and_after_a_restart_with_several_pages_of_keys()
    {
        await using TestAgent agent = await TestAgent.DevAsync();
        string value = new('v', 400_000);
        await agent.PutAsync("kv/cold", value);
        for (int round = 0; round < 100; round++)
        {
            await agent.PutAsync("kv/hot", value + round);
            IEnumerable<string> sets = Enumerable.Range(0, 25).Select(i => $$$"""{"KV":{"Verb":"set","Key":"k/{{{round}}}/{{{i}}}"}}""");
            await agent.PutAsync("txn", $"[{string.Join(',', sets)}]");
        }

        Assert.Equal(value, (await agent.GetAsync("kv/cold?raw")).Text);
        string all = (await agent.GetAsync("kv/?recurse")).Text;
        await agent.RestartAsync(File.ReadAllText(agent.ConfigFile));
        Assert.Equal(all, (await agent.UntilAsync("kv/?recurse", static _ => true)).Text);
    }

    [Fact]
    public async Task A_registration_that_grows_too_large_is_refused_whole()
    {
        await using TestAgent agent = await TestAgent.DevAsync();
        string checks = string.Join(',', Enumerable.Range(0, 70).Select(static i => $$"""{"Name":"c{{i}}","ServiceID":"s"}"""));
        Answer answer = await agent.SendAsync("PUT", "catalog/register",
            $$"""{"Node":"x","Address":"a","Service":{"Service":"s","Tags":["{{new string('t', 400_000)}}"]},"Checks":[{{checks}}]}""");
        Assert.Equal((413, "null"), (answer.Status, (await agent.GetAsync("catalog/node/x")).Text));
    }

    [Theory]
    [InlineData("""{"ID":"","Name":"n","Address":"a b","Port":1,"StorePort":1,"StoreMember":"","Status":1}""")]
    [InlineData("""{"ID":"","Name":"n","Address":"127.0.0.1","Port":70000,"StorePort":1,"StoreMember":"","Status":1}""")]
    [InlineData("{}")]
    [InlineData("null")]
    public async Task A_malformed_server_of_another_data_centre_is_not_stored(string server)
    {
        await using TestAgent agent = await TestAgent.DevAsync();
        using HttpClient http = new(new SocketsHttpHandler { UseProxy = false });
        http.DefaultRequestHeaders.Add("X-Kapell-Node", "n");
        using HttpResponseMessage answer = await http.PutAsync($"http://127.0.0.1:{agent.AgentPort}/v1/kapell/wan",
            new StringContent($$"""[{"Name":"far","Servers":[{{server}}]}]"""), TestContext.Current.CancellationToken);
        Assert.Equal((400, """["dc1"]"""), ((int)answer.StatusCode, (await agent.GetAsync("catalog/datacenters")).Text));
    }

    [Fact]
    public async Task A_founder_whose_store_is_gone_founds_no_second_data_centre()
    {
        await using TestAgent agent = await TestAgent.DevAsync();
        await agent.StopAsync();
        Directory.Delete(Path.Combine(agent.Data, "store"), recursive: true);
        await agent.StartAsync();
        Assert.Contains("waits to join", agent.Log);
        Assert.Equal("\"\"", (await agent.GetAsync("status/leader")).Text);
    }

    [Fact]
    public async Task A_failed_TTL_check_is_on_disk_at_once_and_a_new_watch_replays_no_event()
    {
        await using TestAgent agent = await TestAgent.DevAsync();
        await agent.PutAsync("agent/check/register", """{"Name":"c","TTL":"1h","Status":"passing"}""");
        await agent.PutAsync("agent/check/fail/c?note=broken");
        Assert.Contains("broken", File.ReadAllText(Path.Combine(agent.Data, "registrations.log")));

        await agent.PutAsync("event/fire/old");
        string seen = Path.Combine(agent.Folder, "seen");
        File.WriteAllText(seen, "");
        File.AppendAllText(agent.ConfigFile, $$"""watches = [{ type = "event", args = ["sh", "-c", "cat >>{{seen}}"] }]""");
        await agent.PutAsync("agent/reload");
        await Wait.UntilAsync(() => Task.FromResult(File.ReadAllText(seen).Length > 0), () => agent.Log);
        await agent.PutAsync("event/fire/new");
        await Wait.UntilAsync(() => Task.FromResult(File.ReadAllText(seen).Contains("new", StringComparison.Ordinal)),
            () => agent.Log);
        Assert.DoesNotContain("old", File.ReadAllText(seen));
    }

    [Fact]
    public async Task The_only_voter_of_two_servers_hands_its_vote_over_when_it_leaves()
    {
        await using TestAgent a = await TestAgent.DevAsync(), b = new("b", "server = true\n" + a.Join);
        await b.StartAsync();
        await a.UntilAsync("catalog/service/consul", static answer => answer.Json.AsArray().Count == 2);
        await a.PutAsync("kv/k", "v");
        await a.PutAsync("agent/leave");
        await b.UntilAsync("kv/k?raw", static answer => answer.Text == "v");
        await b.PutAsync("kv/k", "w");
    }

    [Fact]
    public async Task A_reload_names_a_setting_that_needs_a_restart_and_a_misspelt_field_of_a_check()
    {
        await using TestAgent agent = await TestAgent.DevAsync();
        File.AppendAllText(agent.ConfigFile, "acl { enabled = true }\n");
        Assert.Contains("the change of acl needs a restart", (await agent.SendAsync("PUT", "agent/reload")).Text);
        File.AppendAllText(agent.ConfigFile, """check { name = "c", tcp = "127.0.0.1:1", intervall = "1s" }""");
        Assert.Contains("intervall", (await agent.SendAsync("PUT", "agent/reload")).Text);
    }

    [Fact]
    public async Task A_client_that_cannot_save_its_registrations_starts_and_stops_with_a_warning()
    {
        await using TestAgent client = new("c", "service { name = \"web\" }");
        Directory.CreateDirectory(Path.Combine(client.Data, "registrations.log"));
        await client.StartAsync();
        Assert.Equal(200, (await client.GetAsync("agent/service/web")).Status);
        Assert.Contains("cannot be saved", client.Log);
        await client.PutAsync("agent/leave");
        Assert.Equal(0, await client.Ended);
    }

    [Fact]
    public async Task A_copied_data_folder_of_a_Consul_client_gets_warnings_for_its_checks_and_its_ID()
    {
        await using TestAgent server = await TestAgent.DevAsync(), client = new("c", server.Join);
        File.WriteAllText(Path.Combine(Directory.CreateDirectory(Path.Combine(client.Data, "checks")).FullName, "maintenance"), "{}");
        await using TestAgent first = new("first", server.Join);
        await first.StartAsync();
        File.Copy(Path.Combine(first.Data, "node-id"), Path.Combine(client.Data, "node-id"));
        await client.StartAsync();
        Assert.Contains("maintenance is not taken over", client.Log);
        await Wait.UntilAsync(() => server.Log.Contains("has the node ID of", StringComparison.Ordinal), () => server.Log);
    }

    [Fact]
    public async Task A_lone_server_keeps_its_keys_when_its_identity_is_damaged_or_lost()
    {
        await using TestAgent server = new("one", "server = true\nbootstrap_expect = 1");
        await server.StartAsync();
        await server.UntilAsync("status/leader", static answer => answer.Text.Length > 3);
        await server.PutAsync("kv/kept", "value");
        string file = Path.Combine(server.Data, "agent.json");
        Action[] damages =
        [
            () => File.WriteAllText(file, File.ReadAllText(file).Replace("\"Plan\"", "\"Plao\"", StringComparison.Ordinal)),
            () => File.WriteAllText(file, File.ReadAllText(file)[..20]),
            () => File.Delete(file),
        ];
        foreach (Action damage in damages)
        {
            await server.StopAsync();
            damage();
            await server.StartAsync();
            await server.UntilAsync("kv/kept?raw", static answer => answer.Text == "value");
        }

        Assert.Contains("spare copy", server.Log, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_server_with_the_identity_of_a_live_one_is_told_so()
    {
        await using TestAgent server = await TestAgent.DevAsync(), copy = new("copy", "server = true\n" + server.Join);
        string identity = File.ReadAllText(Path.Combine(server.Data, "agent.json"));
        JsonNode unfounded = JsonNode.Parse(identity)!;
        (unfounded["Plan"], unfounded["HasStore"]) = (null, false);
        File.WriteAllText(Path.Combine(Directory.CreateDirectory(copy.Data).FullName, "agent.json"), unfounded.ToJsonString());
        await copy.StartAsync();
        await Wait.UntilAsync(() => copy.Log.Contains("copies of one data folder", StringComparison.Ordinal), () => copy.Log);
    }
}
