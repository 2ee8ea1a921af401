using System.Text.Json.Nodes;
using Kapell.Consul.Tables;
using Kapell.TestKit;
using Kapell.Transport.Names;

namespace Kapell.Consul.Tests;

/// <summary>The settings that change an answer, other than those which the generated checks and DNS questions cover.</summary>
public sealed class ActingSettingsTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Addresses_waits_and_outputs_follow_their_settings(bool isConsul)
    {
        await using TestAgent agent = await TestAgent.DevAsync("""
            advertise_addr_ipv6 = "2001:db8::1", tagged_addresses { own = "192.0.2.1" }, discard_check_output = true
            max_query_time = "50ms", discovery_max_stale = "1h", check { name = "c", ttl = "1h" }
            """, isConsul ? TestAgent.Peer : null);
        Answer nodes = await agent.UntilAsync("catalog/nodes", static a => a.Text.Contains("192.0.2.1", StringComparison.Ordinal));
        Assert.Equal("stale", nodes.Headers["X-Consul-Effective-Consistency"]);
        await Wait.ForAsync(() => agent.DigAsync("n1.node.consul", DnsType.Aaaa), static found => found == "NoError 2001:db8::1");
        Assert.Equal(404, (await agent.GetAsync("kv/k?index=99999&wait=10m")).Status);
        await agent.PutAsync("agent/check/pass/c?note=said");
        Assert.DoesNotContain("said", (await agent.GetAsync("agent/checks")).Text);
    }

    [Fact]
    public async Task Another_data_centre_is_shown_at_its_WAN_addresses()
    {
        const string Translates = "translate_wan_addrs = true\n";
        await using TestAgent near = await TestAgent.DevAsync(Translates);
        await using TestAgent far = await TestAgent.DevAsync(Translates + "datacenter = \"far\"");
        await near.PutAsync($"agent/join/127.0.0.1:{far.AgentPort}?wan=1");
        await far.PutAsync("catalog/register", """
            {"Node":"x","Address":"10.0.0.1","TaggedAddresses":{"wan":"192.0.2.1"},
             "Service":{"Service":"web","Address":"10.0.0.2","Port":1,"TaggedAddresses":{"wan":{"Address":"192.0.2.2","Port":2}}}}
            """);
        JsonNode flat = (await near.UntilAsync("catalog/service/web?dc=far", static a => a.Text != "[]")).Json[0]!;
        Assert.Equal("192.0.2.1 192.0.2.2:2", $"{flat["Address"]} {flat["ServiceAddress"]}:{flat["ServicePort"]}");
        Assert.Equal("192.0.2.2", (string?)(await near.GetAsync("health/service/web?dc=far")).Json[0]!["Service"]!["Address"]);
        Assert.Equal("10.0.0.2", (string?)(await far.GetAsync("health/service/web?dc=far")).Json[0]!["Service"]!["Address"]);
        await Wait.ForAsync(() => near.DigAsync("web.service.far.consul", DnsType.Srv),
            static a => a == "NoError c0000202.addr.far.consul:2/1");
        await Wait.ForAsync(() => far.DigAsync("x.node.far.consul"), static a => a == "NoError 10.0.0.1");
    }

    [Fact]
    public async Task A_changed_file_is_reloaded_and_requests_reach_a_debugging_monitor()
    {
        await using TestAgent agent = new("n", "auto_reload_config = true\nhttp_config { max_header_bytes = 100000 }\n");
        await agent.StartAsync();
        using HttpClient http = new(new SocketsHttpHandler { UseProxy = false });
        http.DefaultRequestHeaders.Add("X-Long", new string('a', 90_000));
        using StreamReader log = new(await http.GetStreamAsync(agent.Url + "/v1/agent/monitor?loglevel=debug"));
        File.AppendAllText(agent.ConfigFile, "service { name = \"later\" }");
        await agent.UntilAsync("agent/services", static a => a.Json["later"] is not null);
        await Wait.UntilAsync(async () => (await log.ReadLineAsync())!.EndsWith("GET url=/v1/agent status=200", StringComparison.Ordinal));
        Assert.Equal(Environment.MachineName, (string?)(await agent.GetAsync("agent/host")).Json["Host"]!["hostname"]);
    }

    [Fact]
    public void A_failed_agent_is_forgotten_after_its_own_timeout_or_the_leaders()
    {
        Draft draft = new(State.Empty, default);
        Member failed = new("", "usual", "127.0.0.1", 1, 0, "", MemberStatus.Failed);
        draft.SetMember(failed, "dc1");
        draft.SetMember(failed with { Name = "brief", ReconnectTimeout = TimeSpan.FromSeconds(1) }, "dc1");
        Expiry expiry = new(draft.State, "dc1", default, TimeSpan.FromSeconds(2));
        foreach (string left in (string[])["usual", ""])
        {
            draft = new Draft(draft.State, default);
            expiry.Step(draft, TimeSpan.FromSeconds(1));
            expiry.Observe(draft);
            Assert.Equal(left, string.Concat(draft.State.Members().Select(static member => member.Name)));
        }
    }
}
