using System.Collections.Concurrent;
using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Text.Json.Nodes;
using Kapell.Consul.Hosting;
using Kapell.TestKit;
using Kapell.Transport.Names;
using Microsoft.Extensions.Logging;

namespace Kapell.Consul.Tests;

internal sealed record Answer(int Status, string Text, IReadOnlyDictionary<string, string> Headers)
{
    public JsonNode Json => JsonNode.Parse(Text)!;

    public ulong Index => ulong.Parse(Headers["X-Consul-Index"]);
}

/// <summary>An agent on loopback: ours in this process, or Consul's program.</summary>
internal sealed class TestAgent : IAsyncDisposable, ILoggerFactory, ILogger
{
    private static readonly HttpClient Http = new(new SocketsHttpHandler { UseProxy = false, AllowAutoRedirect = false });

    private readonly string? _program;
    private readonly ConcurrentQueue<string> _log = [];
    private readonly int _http = Ports.Next();
    private CancellationTokenSource _stop = new();
    private Process? _process;

    /// <param name="program">Consul's program; null for ours.</param>
    public TestAgent(string name, string configuration, string? program = null)
    {
        (Name, _program) = (name, program);
        File.WriteAllText(ConfigFile, configuration);
    }

    /// <summary>The program of Consul 1.7.3. Without it, the test that asks skips.</summary>
    public static string Peer => Environment.GetEnvironmentVariable("KAPELL_CONSUL") ?? Programs.Upstream("consul");

    public string Name { get; }

    public string Folder { get; } = Directory.CreateTempSubdirectory("kapell-consul-test-").FullName;

    public string ConfigFile => Path.Combine(Folder, "config.hcl");

    public string Data => Path.Combine(Folder, "data");

    public int AgentPort { get; set; } = Ports.Next();

    public int StorePort { get; set; } = Ports.Next();

    public int WanPort { get; init; } = -1;

    /// <summary>True makes Consul's program write its data folder.</summary>
    public bool KeepsFiles { get; init; }

    public string Join => $"retry_join = [\"127.0.0.1:{AgentPort}\"]\n";

    public int DnsPort { get; } = Ports.Next();

    public string Url => $"http://127.0.0.1:{_http}";

    public string Log => string.Join('\n', _log);

    /// <summary>The exit code of our agent.</summary>
    public Task<int> Ended { get; private set; } = Task.FromResult(0);

    public static async Task<TestAgent> DevAsync(string configuration = "", string? program = null, string name = "n1")
    {
        TestAgent agent = new(name, "server = true\nbootstrap = true\n" + configuration, program);
        await agent.StartAsync();
        await agent.UntilAsync("status/leader", static a => a.Text.Length > 3);
        return agent;
    }

    /// <summary>Starts the agent, and waits until it answers or has ended.</summary>
    public async Task StartAsync()
    {
        string[] args = ["agent", "-node", Name, "-bind", "127.0.0.1", "-config-file", ConfigFile, "-data-dir", Data, "-hcl",
            $"disable_update_check = true\nretry_interval = \"100ms\"\nports {{ http = {_http}, dns = {DnsPort}, server = {StorePort}, "
            + $"serf_lan = {AgentPort}, serf_wan = {WanPort}, grpc = -1 }}\nautopilot {{ server_stabilization_time = \"1s\" }}"];
        _stop = new CancellationTokenSource();
        _process = _program is null ? null
            : Process.Start(new ProcessStartInfo(_program, [.. args, $"-dev={!KeepsFiles}", "-log-level=err"])
            {
                RedirectStandardOutput = true,
            });
        _process?.BeginOutputReadLine();
        Ended = _process is not null ? new TaskCompletionSource<int>().Task : Task.Run(async () =>
        {
            using StringWriter said = new();
            int code = await ConsulCommand.RunAsync(args, TimeProvider.System, 1, this, said, _stop.Token);
            _log.Enqueue(said.ToString());
            return code;
        });
        await Wait.UntilAsync(async () => Ended.IsCompleted || (await SendAsync("GET", "agent/nothing")).Status > 0, () => Log);
    }

    public async Task StopAsync()
    {
        _process?.Kill();
        await _stop.CancelAsync();
        await (_process?.WaitForExitAsync() ?? Ended);
    }

    public async Task RestartAsync(string configuration)
    {
        await StopAsync();
        File.WriteAllText(ConfigFile, configuration);
        await StartAsync();
    }

    /// <summary>Waits until a write succeeds.</summary>
    public Task UntilWritesAsync(string token = "") =>
        Wait.UntilAsync(async () => (await SendAsync("PUT", "kv/probe", $"{Guid.NewGuid()}", token)).Status == 200, () => Log);

    /// <returns>Status 0 if nothing listens.</returns>
    public async Task<Answer> SendAsync(string method, string path, string? body = null, string token = "", HttpContent? content = null)
    {
        using HttpRequestMessage request = new(new HttpMethod(method), $"{Url}/v1/{path}");
        request.Content = content ?? (body is null ? null : new StringContent(body));
        request.Headers.ExpectContinue = body?.Length > 100_000;
        request.Headers.Add("X-Consul-Token", token);
        try
        {
            using HttpResponseMessage response = await Http.SendAsync(request);
            return new Answer((int)response.StatusCode, await response.Content.ReadAsStringAsync(),
                response.Headers.Concat(response.Content.Headers)
                .ToDictionary(static h => h.Key, static h => string.Join(',', h.Value), StringComparer.OrdinalIgnoreCase));
        }
        catch (HttpRequestException e) when (e.HttpRequestError == HttpRequestError.ConnectionError)
        {
            return new Answer(0, e.Message, new Dictionary<string, string>());
        }
    }

    public Task<Answer> GetAsync(string path, string token = "") => SendAsync("GET", path, null, token);

    /// <summary>Sends a PUT that must succeed.</summary>
    public async Task<Answer> PutAsync(string path, string? body = null, string token = "")
    {
        Answer answer = await SendAsync("PUT", path, body, token);
        Assert.True(answer.Status == 200, $"PUT {path}: {answer.Status} {answer.Text}\n{Log}");
        return answer;
    }

    public Task<byte[]> SnapshotAsync() => Http.GetByteArrayAsync(Url + "/v1/snapshot");

    public async Task<string> SessionAsync(string fields = "{}") => (string)(await PutAsync("session/create", fields)).Json["ID"]!;

    public async Task<Answer> UntilAsync(string path, Func<Answer, bool> isSo, string token = "")
    {
        Answer answer = null!;
        await Wait.UntilAsync(async () => (answer = await GetAsync(path, token)).Status is 200 or 404 && isSo(answer),
            () => $"{Name}: {path} still gives {answer.Status} {answer.Text}\n{Log}");
        return answer;
    }

    /// <summary>Returns the response code and the sorted records of a DNS query.</summary>
    public async Task<string> DigAsync(string name, DnsType type = DnsType.A)
    {
        DnsAnswer answer = await new Forwarder([new IPEndPoint(IPAddress.Loopback, DnsPort)], TimeProvider.System, new Base.Prng(1))
            .AskAsync(name, type, CancellationToken.None);
        return string.Join(' ', answer.Answers.Select(static r => r.Data switch
        {
            AddressData address => $"{address.Address}",
            ServiceData service => $"{service.Target}:{service.Port}/{service.Weight}",
            NameData alias => "alias:" + alias.Target,
            _ => $"{r.Type}",
        }).Order(StringComparer.Ordinal).Prepend($"{answer.Code}"));
    }

    public async ValueTask DisposeAsync()
    {
        await StopAsync();
        _process?.Dispose();
        Directory.Delete(Folder, recursive: true);
    }

    ILogger ILoggerFactory.CreateLogger(string categoryName) => this;

    void ILoggerFactory.AddProvider(ILoggerProvider provider) => throw new NotSupportedException();

    void IDisposable.Dispose() => _stop.Dispose();

    IDisposable? ILogger.BeginScope<TState>(TState state) => null;

    bool ILogger.IsEnabled(LogLevel logLevel) => true;

    void ILogger.Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception,
        Func<TState, Exception?, string> formatter) =>
        _log.Enqueue($"{Name}: {formatter(state, exception)} {exception}");
}
