using System.Net.Sockets;
using System.Text;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests;

/// <summary>Consul servers as processes: systemd's protocol, signals, and a rolling upgrade.</summary>
[Collection(Lanes.Quick)]
public sealed class ConsulServerTests : IAsyncDisposable
{
    private readonly TestFolder _folder = new();
    private readonly HttpClient _http = new(new SocketsHttpHandler { UseProxy = false });
    private readonly List<TestProcess> _processes = [];
    private readonly (int Http, int Raft, int Agent)[] _ports =
        [.. Enumerable.Range(0, 3).Select(static _ => (Ports.Next(), Ports.Next(), Ports.Next()))];

    [Fact]
    [Trait(Suite.Name, Suite.Quick)]
    public async Task An_agent_notifies_systemd_reloads_on_SIGHUP_and_leaves_on_SIGTERM()
    {
        using Socket systemd = new(AddressFamily.Unix, SocketType.Dgram, ProtocolType.Unspecified);
        systemd.Bind(new UnixDomainSocketEndPoint(_folder.PathOf("notify")));
        Start(Programs.Kapell, 0, "server = true\nbootstrap = true");
        TestProcess client = Start(Programs.Kapell, 1, "", _folder.PathOf("notify"));
        byte[] message = new byte[100];
        await systemd.ReceiveAsync(message).WaitAsync(Wait.Deadline);
        Assert.StartsWith("READY=1\n", Encoding.UTF8.GetString(message), StringComparison.Ordinal);
        Assert.Equal("{}", await CallAsync(1, "agent/services"));

        _folder.Write("1.hcl", "service { name = \"web\" }");
        await TestProcess.RunAsync("sh", "-c", $"kill -HUP {client.Id}");
        await client.UntilAsync(async () => await CallAsync(0, "catalog/service/web") is not (null or "[]"));
        Assert.Equal(0, await client.StopAsync());
        Assert.Equal("[]", await CallAsync(0, "catalog/service/web"));
    }

    [Fact(Explicit = true)]
    [Trait(Suite.Name, Suite.Slow)]
    [Trait(Suite.Stage, Suite.Last)]
    public async Task Three_servers_are_upgraded_and_downgraded_one_at_a_time()
    {
        const string Settings = "server = true\nbootstrap_expect = 3\nencrypt = \"AAAAAAAAAAAAAAAAAAAAAA==\"";
        string value = new('v', 200), former = await FormerRelease.ProgramAsync();
        TestProcess[] servers = [.. Enumerable.Range(0, 3).Select(i => Start(former, i, Settings))];
        for (int step = 0; step <= 2 * servers.Length; step++)
        {
            foreach ((int i, TestProcess server) in servers.Index())
            {
                await server.UntilAsync(async () => await CallAsync(i, $"kv/{step}/{i}", value) == "true");
                await server.UntilAsync(async () => await CallAsync(i, $"kv/{step}/0?stale&raw") == value);
                await server.UntilAsync(async () => (await CallAsync(i, "status/peers"))?.Split(',').Length == 3);
            }

            if (step < 2 * servers.Length)
            {
                int next = step % servers.Length;
                Assert.Equal(0, await servers[next].StopAsync());
                servers[next] = Start(step < servers.Length ? Programs.Kapell : former, next, Settings);
            }
        }

        await servers[0].UntilAsync(async () => await CallAsync(0, "operator/autopilot/health") is not null);
        await servers[0].UntilAsync(async () => (await CallAsync(0, "kv/?keys"))?.Split(',').Length == 21);
    }

    public async ValueTask DisposeAsync()
    {
        await Task.WhenAll(_processes.Select(static process => process.DisposeAsync().AsTask()));
        _http.Dispose();
        _folder.Dispose();
    }

    private TestProcess Start(string program, int number, string settings, string? notify = null)
    {
        (int http, int raft, int agent) = _ports[number];
        string[] arguments =
        [
            "consul", "agent", $"-node=n{number}", "-bind=127.0.0.1", "-data-dir", _folder.PathOf($"{number}"),
            "-config-file", _folder.Write($"{number}.hcl", settings), $"-retry-join=127.0.0.1:{_ports[0].Agent}",
            $"-hcl=ports {{ http = {http}, dns = -1, server = {raft}, serf_lan = {agent}, serf_wan = -1 }}",
        ];
        _processes.Add(TestProcess.Start(program, arguments, new Dictionary<string, string?> { ["NOTIFY_SOCKET"] = notify }));
        return _processes[^1];
    }

    /// <summary>Sends a PUT if there is a body, and otherwise a GET.</summary>
    /// <returns>Null if the call fails.</returns>
    private async Task<string?> CallAsync(int number, string path, string? body = null)
    {
        string url = $"http://127.0.0.1:{_ports[number].Http}/v1/{path}";
        try
        {
            using HttpResponseMessage response = await (body is null ? _http.GetAsync(url) : _http.PutAsync(url, new StringContent(body)));
            return await response.EnsureSuccessStatusCode().Content.ReadAsStringAsync();
        }
        catch (HttpRequestException)
        {
            return null;
        }
    }
}
