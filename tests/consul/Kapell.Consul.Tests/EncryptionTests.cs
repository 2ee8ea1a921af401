using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using Kapell.TestKit;

namespace Kapell.Consul.Tests;

/// <summary>Keys, certificates and tokens that change while agents run.</summary>
public sealed class EncryptionTests
{
    private const string Old = "AAAAAAAAAAAAAAAAAAAAAA==", New = "BBBBBBBBBBBBBBBBBBBBBA==", Key = $"encrypt = \"{Old}\"\n";
    private const string Server = "server = true\nbootstrap = true\n";
    private const string Acl = "acl { enabled = true, default_policy = \"deny\", tokens { master = \"root\" } }\n";

    /// <summary>Both servers vote, so each write proves that two agents at different stages still reach each other.</summary>
    [Theory]
    [InlineData(Key + "encrypt_verify_incoming = false\nencrypt_verify_outgoing = false", Key + "encrypt_verify_incoming = false", Key)]
    [InlineData("FILES", "tls { defaults { FILES verify_incoming = true }, internal_rpc { verify_server_hostname = true } }")]
    public async Task Encryption_is_turned_on_one_agent_at_a_time(params string[] stages)
    {
        using TestAuthority ca = new();
        await using TestAgent a = await TestAgent.DevAsync(), b = new("b", "server = true\n" + a.Join), stranger = new("stranger", "");
        await Task.WhenAll(b.StartAsync(), stranger.StartAsync());
        await TestServers.UntilVotersAsync(a, b);
        foreach (string stage in stages)
        {
            foreach (TestAgent agent in (TestAgent[])[a, b])
            {
                await agent.RestartAsync("server = true\n" + stage.Replace("FILES", ca.Issue(agent, "server"), StringComparison.Ordinal));
                await Task.WhenAll(a.UntilWritesAsync(), b.UntilWritesAsync());
            }
        }

        Assert.NotEqual(200, (await stranger.SendAsync("PUT", $"agent/join/127.0.0.1:{a.AgentPort}")).Status);
        using HttpClient http = new(new SocketsHttpHandler { UseProxy = false });
        await Assert.ThrowsAsync<HttpRequestException>(() => http.GetStringAsync($"http://127.0.0.1:{a.StorePort}/members"));
    }

    [Fact]
    public async Task A_key_is_rotated_on_all_agents_and_data_centres_and_outlasts_a_restart()
    {
        await using TestAgent far = await TestAgent.DevAsync(Key + "datacenter = \"far\"");
        await using TestAgent server = await TestAgent.DevAsync(Key + $"retry_join_wan = [\"127.0.0.1:{far.AgentPort}\"]");
        await using TestAgent client = new("client", Key + server.Join), late = new("late", Key);
        await Task.WhenAll(client.StartAsync(), late.StartAsync());
        await client.UntilAsync("operator/keyring", static a => a.Json.AsArray().Count == 3 && (int)a.Json[1]!["NumNodes"]! == 2);
        async Task<string> ChangeAsync(string method, string key) =>
            (await client.SendAsync(method, "operator/keyring", $$"""{"Key":"{{key}}"}""")).Text;

        Assert.Contains("not in the keyring", await ChangeAsync("PUT", New));
        Assert.Contains("key size", await ChangeAsync("POST", "short"));
        Assert.Empty(await ChangeAsync("POST", New));
        Assert.Contains("primary key", await ChangeAsync("DELETE", Old));
        Assert.Empty(await ChangeAsync("PUT", New));
        Assert.Empty(await ChangeAsync("DELETE", Old));
        await client.RestartAsync(Key + server.Join);
        Assert.DoesNotContain(Old, (await client.UntilAsync("operator/keyring", static a => a.Json.AsArray().Count == 3)).Text);
        Assert.Contains("another key", (await late.SendAsync("PUT", $"agent/join/127.0.0.1:{server.AgentPort}")).Text);

        Assert.Contains("the key of Raft's CA", server.Log);
        await client.PutAsync("agent/leave");
        await server.UntilAsync("operator/keyring", static a => (int)a.Json[1]!["NumNodes"]! == 1);
        await server.PutAsync("operator/keyring", $$"""{"Key":"{{New}}"}""");
        Assert.Contains("the keyring has changed without client", server.Log);

        await far.StopAsync();
        await server.PutAsync("agent/force-leave/n1.far");
        Assert.Equal("""["dc1"]""", (await server.GetAsync("catalog/datacenters")).Text);
    }

    [Fact]
    public async Task With_auto_encrypt_a_clients_token_stands_for_its_certificate()
    {
        using TestAuthority ca = new();
        await using TestAgent server = new("s", ""), client = new("c", "");
        const string Verifying = Key + "verify_incoming = true\nverify_server_hostname = true\n";
        await server.RestartAsync(Server + Acl + Verifying + ca.Issue(server, "server") + "auto_encrypt { allow_tls = true }");
        await client.RestartAsync(server.Join + Verifying + ca.Trust(client) + "auto_encrypt { tls = true }\n");
        await Wait.UntilAsync(() => client.Log.Contains("needs an agent token", StringComparison.Ordinal), () => client.Log);
        File.AppendAllText(client.ConfigFile, "acl { tokens { agent = \"root\" } }");
        await client.PutAsync("agent/reload");
        await server.PutAsync("acl/policy", """{"Name":"keys","Rules":"keyring = \"read\""}""", "root");
        string reader = (string)(await server.PutAsync("acl/token", """{"Policies":[{"Name":"keys"}]}""", "root")).Json["SecretID"]!;
        await client.UntilAsync("operator/keyring", static a => (int)a.Json[1]!["NumNodes"]! == 2, reader);
        Assert.Equal(403, (await server.SendAsync("POST", "operator/keyring", $$"""{"Key":"{{New}}"}""", reader)).Status);
        Assert.Equal(403, (await server.GetAsync("operator/keyring")).Status);
    }

    [Fact]
    public async Task A_reload_takes_a_new_certificate_and_keeps_the_old_one_if_the_new_one_is_invalid()
    {
        using TestAuthority ca = new();
        await using TestAgent agent = new("n", "");
        int port = Ports.Next();
        await agent.RestartAsync(ca.Issue(agent, "old") + $"ports {{ https = {port} }}");
        ca.Issue(agent, "new");
        await agent.PutAsync("agent/reload");
        File.WriteAllText(Path.Combine(agent.Folder, "key"), "");
        Assert.Contains("cannot load", (await agent.SendAsync("PUT", "agent/reload")).Text);

        await Wait.UntilAsync(async () =>
        {
            using TcpClient probe = new();
            return await Xunit.Record.ExceptionAsync(() => probe.ConnectAsync(IPAddress.Loopback, port)) is null;
        });
        using TcpClient connection = new();
        await connection.ConnectAsync(IPAddress.Loopback, port);
        await using SslStream tls = new(connection.GetStream(), false, static (_, shown, _, _) => shown is not null);
        await tls.AuthenticateAsClientAsync("localhost");
        Assert.Equal("CN=new", tls.RemoteCertificate!.Subject);
    }

    [Fact]
    public async Task Tokens_come_with_a_reload_and_one_that_is_set_over_HTTP_outlasts_a_restart()
    {
        const string Saving = Acl + "acl { enable_token_persistence = true }\nservice { name = \"web\" }\n";
        await using TestAgent agent = await TestAgent.DevAsync(Saving);
        File.AppendAllText(agent.ConfigFile, "acl { tokens { config_file_service_registration = \"root\", agent_recovery = \"help\" } }");
        await agent.PutAsync("agent/reload", token: "root");
        await agent.UntilAsync("catalog/service/web", static a => a.Json.AsArray().Count == 1, "root");
        Assert.Equal(403, (await agent.SendAsync("PUT", "kv/k")).Status);
        Assert.Equal(403, (await agent.SendAsync("PUT", "kv/k", token: "help")).Status);

        await agent.PutAsync("agent/token/default", """{"Token":"root"}""", "help");
        await agent.RestartAsync(Server + Saving);
        await agent.UntilWritesAsync();
    }

    [Fact]
    public async Task With_auto_encrypt_a_lost_agent_token_is_set_again_by_a_token_that_may_write_the_node()
    {
        using TestAuthority ca = new();
        await using TestAgent server = new("s", ""), client = new("c", "");
        await server.RestartAsync(Server + Acl + ca.Issue(server, "server") + "verify_incoming = true\nauto_encrypt { allow_tls = true }");
        await server.UntilWritesAsync("root");
        await server.PutAsync("acl/policy", """{"Name":"agent","Rules":"agent \"c\" { policy = \"write\" }"}""", "root");
        string lesser = (string)(await server.PutAsync("acl/token", """{"Policies":[{"Name":"agent"}]}""", "root")).Json["SecretID"]!;

        // In the first round the client has never joined, so it knows the server only from retry_join.
        foreach (string lost in (string[])["", "deleted"])
        {
            string acl = $$"""acl { enabled = true, tokens { agent = "{{lost}}" } }""";
            await client.RestartAsync(server.Join + ca.Trust(client) + "auto_encrypt { tls = true }\n" + acl);
            Assert.NotEqual(200, (await client.SendAsync("PUT", "agent/token/agent", """{"Token":"root"}""", lesser)).Status);
            Assert.NotEqual(200, (await client.SendAsync("PUT", "kv/k", token: "root")).Status);
            await Wait.UntilAsync(
                async () => (await client.SendAsync("PUT", "agent/token/agent", """{"Token":"root"}""", "root")).Status == 200);
            await client.UntilWritesAsync("root");
        }
    }

    [Fact]
    public async Task A_client_that_does_not_know_of_ACLs_yet_takes_an_agent_token_but_no_recovery_token()
    {
        await using TestAgent client = new("c", "");
        await client.StartAsync();
        await client.PutAsync("agent/token/agent", """{"Token":"t"}""");
        foreach (string kind in (string[])["agent_recovery", "agent_master", "acl_agent_master_token"])
        {
            Assert.Equal(401, (await client.SendAsync("PUT", "agent/token/" + kind, """{"Token":"t"}""")).Status);
        }
    }

    [Fact]
    public async Task A_server_logs_why_it_refuses_a_certificate()
    {
        using TestAuthority ca = new(), former = new();
        await using TestAgent server = new("s", ""), client = new("c", "");
        await server.RestartAsync(Server + ca.Issue(server, "server") + "verify_incoming = true");
        await client.RestartAsync(server.Join + former.Issue(client, "client") + ca.Trust(client) + "verify_outgoing = true");
        await Wait.UntilAsync(() => server.Log.Contains("its certificate is not trusted", StringComparison.Ordinal), () => server.Log);
    }

    /// <summary>The cases run side by side, because each waits 15 s for its client to fail.</summary>
    [Fact]
    public Task A_client_without_a_servers_certificate_is_told_the_servers_new_addresses() => Task.WhenAll(
        RecallAsync("", hasCertificate: true), RecallAsync("", hasCertificate: false), RecallAsync(Key, hasCertificate: false));

    private static async Task RecallAsync(string key, bool hasCertificate)
    {
        using TestAuthority ca = new();
        await using TestAgent server = new("s", ""), client = new("c", "");
        string common = key + "verify_incoming = true\nverify_server_hostname = true\n"
            + (hasCertificate ? "" : "auto_encrypt { allow_tls = true, tls = true }\n");
        await server.RestartAsync(Server + common + ca.Issue(server, "server"));
        await client.RestartAsync(server.Join + common + (hasCertificate ? ca.Issue(client, "client") : ca.Trust(client)));
        await server.UntilAsync("catalog/node/c", static answer => answer.Text != "null");
        await server.StopAsync();
        server.AgentPort = Ports.Next();
        await server.StartAsync();
        await client.UntilWritesAsync();
        Assert.Contains($"{server.AgentPort}", File.ReadAllText(Path.Combine(client.Data, "agent.json")));
    }
}
