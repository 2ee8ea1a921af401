using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Cryptography.X509Certificates;
using Kapell.Consul.Agents;
using Kapell.Consul.Settings;
using Kapell.TestKit;
using Kapell.Transport.Probing;

namespace Kapell.Consul.Tests;

/// <summary>What checks do that Consul 1.7.3 cannot judge.</summary>
public sealed class CheckTests
{
    private const string Ok = "HTTP/1.1 200 OK\r\n\r\n";

    [Fact]
    public async Task The_fields_of_later_releases_act()
    {
        using TestAuthority authority = new();
        using X509Certificate2 certificate = authority.Serving("shop.test");
        using ScriptedServer web = new(
            ["HTTP/1.1 302 Found\r\nLocation: /hop1\r\n\r\n", Ok], SslStreamCertificateContext.Create(certificate, null, offline: true));
        using UdpClient silent = new(new IPEndPoint(IPAddress.Loopback, 0));
        await using TestWebServer h2c = await TestWebServer.StartAsync(null, TestWebServer.GrpcHealthAsync);
        await using TestWebServer h2 = await TestWebServer.StartAsync(certificate, TestWebServer.GrpcHealthAsync);
        string at = $"127.0.0.1:{web.Port}", named = "tls_server_name = \"shop.test\"";
        (string Fields, string Result)[] checks =
        [
            ($"http = \"https://{at}\", {named}", "passing"), ($"http = \"https://{at}\"", "critical.*not valid for n1"),
            ($"http = \"http://u:secret@{at}\", disable_redirects = true", @"critical.*u:\*\*\*@.*302"),
            ($"tcp = \"{at}\", tcp_use_tls = true, {named}", "passing"), ($"tcp = \"{at}\", tcp_use_tls = true", "critical.*x509"),
            ($"udp = \"{silent.Client.LocalEndPoint}\", timeout = \"1s\"", "passing"),
            ($"udp = \"127.0.0.1:{Ports.Next()}\"", "critical.*refused"),
            ($"h2ping = \"127.0.0.1:{h2.Port}\", {named}", "passing"),
            ($"h2ping = \"127.0.0.1:{h2c.Port}\", h2ping_use_tls = false", "passing"),
            ($"h2ping = \"{at}\", h2ping_use_tls = false", "critical.*does not speak"),
            ($"grpc = \"127.0.0.1:{h2.Port}\", grpc_use_tls = true, {named}", "passing"),
        ];
        await using TestAgent agent = new("n1", "");
        await agent.RestartAsync(authority.Trust(agent) + "enable_agent_tls_for_checks = true\n"
            + string.Concat(checks.Select(static (c, i) => $"check {{ name = \"c{i}\", interval = \"3s\", {c.Fields} }}\n")));
        foreach ((int i, (_, string result)) in checks.Index())
        {
            await agent.UntilAsync("agent/checks",
                a => System.Text.RegularExpressions.Regex.IsMatch($"{a.Json[$"c{i}"]!["Status"]} {a.Json[$"c{i}"]!["Output"]}", result));
        }

        await Wait.UntilAsync(() => agent.Log.Contains("check c1 is now critical", StringComparison.Ordinal), () => agent.Log);

        // The kubelet counts only this exception as a failed probe.
        using CancellationTokenSource late = new(TimeSpan.FromMilliseconds(200));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(
            () => PortProbes.GrpcAsync("127.0.0.1", h2c.Port, "slow", null, late.Token));
    }

    [Fact]
    public void A_check_warns_between_its_two_thresholds()
    {
        CheckThresholds thresholds = new(new("c", "c", "", "", "tcp", SuccessesNeeded: 2, FailuresNeeded: 4, FailuresBeforeWarning: 2));
        Assert.Equal("p-wwc-p",
            string.Concat("pccccpp".Select(result => thresholds.Add(result == 'p' ? "passing" : "critical")?[0] ?? '-')));
    }

    [Fact]
    public async Task Checks_that_hang_delay_no_other()
    {
        const int Hanging = 300;
        using ScriptedServer stalling = new([HttpScript.Stall]), healthy = new([Ok]);
        await using TestAgent agent = new("n1", string.Concat(Enumerable.Repeat(stalling, Hanging).Append(healthy).Select(static (to, i) =>
            $"check {{ name = \"c{i}\", http = \"http://127.0.0.1:{to.Port}\", interval = \"1s\", timeout = \"1h\" }}\n")));
        await agent.StartAsync();
        await Wait.UntilAsync(() => stalling.Count == Hanging);
        int before = healthy.Count;
        await Wait.UntilAsync(() => healthy.Count >= before + 2);
    }

    [Fact]
    public async Task A_Docker_check_needs_scripts_and_gives_the_exit_code_of_its_command()
    {
        const string State = """{"Running":false,"ExitCode":1}""";
        using ScriptedServer daemon = new([Ok + """{"Id":"hop1"}""", Ok + State, "HTTP/1.1 409 Conflict\r\n\r\nnot running"]);
        DockerExec docker = new($"tcp://127.0.0.1:{daemon.Port}");
        Assert.Equal((1, State), await docker.RunAsync("web", ["ls"], 100, CancellationToken.None));
        Assert.Matches("""POST /containers/web/exec .*"Cmd":\["ls"\].*\n.*POST /exec/hop1/start""", daemon.Requests);
        await Assert.ThrowsAsync<ConsulException>(() => docker.RunAsync("hop2", ["ls"], 100, CancellationToken.None));

        AgentFlags flags = new(["-dev", """-hcl=check { name = "c", docker_container_id = "web", args = ["ls"], interval = "1s" }"""]);
        Assert.Contains("Scripts are disabled", Assert.Throws<Base.FlagException>(flags.Load).Message);
    }

    [Fact]
    public async Task A_script_that_is_cancelled_keeps_its_output_in_order_and_leaves_no_process()
    {
        using CancellationTokenSource late = new();
        Script script = new(
            ["sh", "-c", "(sleep 1000 & echo $!); echo 2 >&2; while :; do echo end; done | head -1; echo; sleep 1000"], 100);
        Task run = script.RunAsync([], [], late.Token);
        await Wait.UntilAsync(() => script.Output.EndsWith("\n2\nend\n\n", StringComparison.Ordinal), () => script.Output);
        await late.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => run);
        string orphan = $"/proc/{script.Output.Split('\n')[0]}/fd/1";
        await Wait.UntilAsync(() => !Path.Exists(orphan), () => $"{orphan} is still open");
    }

    [Fact]
    public async Task An_alias_of_a_local_service_passes_without_a_server()
    {
        await using TestAgent client = new("c", "service { name = \"web\" }\ncheck { name = \"same\", alias_service = \"web\" }");
        await client.StartAsync();
        await client.UntilAsync("agent/checks", static checks => (string?)checks.Json["same"]!["Status"] == "passing");
    }
}
