using System.Net.WebSockets;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Server;
using Kapell.TestKit;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>
/// A complete in-process API server on an in-memory store, without a port. Its clock advances only when a test advances it or waits.
/// </summary>
internal sealed class TestServer : IAsyncDisposable
{
    private const string Tokens = "admin,admin,1,\"system:masters\"\nalice,alice,2,\"staff\"\n";
    private readonly CancellationTokenSource _stopping = new();
    private readonly string _tokenFile = Path.GetTempFileName();
    private readonly ServerInstance _server;
    private readonly Task _running;

    private TestServer(Func<ServerOptions, ServerOptions>? change, MemoryEtcd? store, MemoryEtcd? otherStore)
    {
        Store = store ?? new MemoryEtcd();
        File.WriteAllText(_tokenFile, Tokens);
        ServerOptions options = new()
        {
            EtcdServers = [], EtcdCompactionInterval = TimeSpan.Zero, TokenAuthFile = _tokenFile, AuthorizationModes = ["Node", "RBAC"],
            AdvertiseAddress = "192.0.2.1",
        };
        _server = ApiServerBuilder.Build(change?.Invoke(options) ?? options, Store, Time, 1, new LoggerFactory([Log]), Backends,
            _ => otherStore!);
        _running = _server.RunAsync(_stopping.Token);
    }

    public MemoryEtcd Store { get; }

    /// <summary>The background work, which fails if the server must end. Disposal throws that error too.</summary>
    public Task Running => _running;

    public LogLines Log { get; } = new();

    public FakeBackends Backends { get; } = new();

    public FakeTimeProvider Time { get; } = new(new DateTimeOffset(2026, 1, 2, 3, 4, 5, TimeSpan.Zero));

    /// <summary>Starts a server and waits until it is ready; the namespace <c>default</c> then has its service account.</summary>
    /// <param name="otherStore">The store used for <c>--etcd-servers-overrides</c>.</param>
    public static async Task<TestServer> StartAsync(
        Func<ServerOptions, ServerOptions>? change = null, MemoryEtcd? store = null, MemoryEtcd? otherStore = null)
    {
        TestServer server = new(change, store, otherStore);
        await server.Until(() => server.Get("/readyz"), static answer => Task.FromResult(answer.Code == 200));
        if (store is null)
        {
            (await server.Post("/api/v1/namespaces/default/serviceaccounts", """{"metadata":{"name":"default"}}""")).Is(201);
        }

        return server;
    }

    public Task<TestAnswer> Get(string path, params (string Name, string Value)[] headers) => Send("GET", path, "", headers);

    public Task<TestAnswer> Post(string path, string body, params (string Name, string Value)[] headers) =>
        Send("POST", path, body, headers);

    public Task<TestAnswer> Patch(string path, string type, string body) => Send("PATCH", path, body, ("Content-Type", type));

    /// <summary>Sends a request as a member of system:masters, unless a header says otherwise.</summary>
    public Task<TestAnswer> Send(string method, string path, string body, params (string Name, string Value)[] headers) =>
        Send(method, path, Encoding.UTF8.GetBytes(body), headers);

    public Task<TestAnswer> Send(string method, string path, byte[] body, params (string Name, string Value)[] headers) =>
        Send(method, path, new MemoryStream(body), body.Length, headers);

    /// <summary>Sends a request whose body is streamed.</summary>
    public async Task<TestAnswer> Send(string method, string path, Stream body, long length, params (string Name, string Value)[] headers)
    {
        DefaultHttpContext context = NewRequest(method, path, headers);
        context.Request.Body = body;
        context.Request.ContentLength = length;
        using MemoryStream answer = new();
        context.Response.Body = answer;
        await _server.HandleAsync(context, _stopping.Token);
        await context.Response.BodyWriter.FlushAsync();
        return new TestAnswer(context.Response.StatusCode, Encoding.UTF8.GetString(answer.ToArray()), context.Response.Headers,
            $"{method} {path}") { Bytes = answer.ToArray() };
    }

    /// <summary>Opens a WebSocket. The test fails if the server answers without upgrading.</summary>
    public async Task<TestSocket> OpenSocket(string path, string protocol = "")
    {
        DefaultHttpContext context = NewRequest("GET", path,
            [("Upgrade", "websocket"), ("Connection", "Upgrade"), ("Sec-WebSocket-Key", "a")]);
        context.Request.Headers.SecWebSocketProtocol = protocol;
        using MemoryStream answer = new();
        context.Response.Body = answer;
        TestSocket.Upgrade upgrade = new();
        context.Features.Set<IHttpUpgradeFeature>(upgrade);
        Task served = _server.HandleAsync(context, _stopping.Token);
        if (await Task.WhenAny(served, upgrade.Upgraded) == served && !upgrade.Upgraded.IsCompleted)
        {
            throw new InvalidOperationException($"{path}: {context.Response.StatusCode}: {Encoding.UTF8.GetString(answer.ToArray())}");
        }

        WebSocket socket = WebSocket.CreateFromStream(await upgrade.Upgraded, new WebSocketCreationOptions { IsServer = false });
        return new TestSocket(socket, served);
    }

    /// <summary>Repeats a request until the response meets the condition, because the server's caches lag behind its store.</summary>
    public async Task<TestAnswer> Until(Func<Task<TestAnswer>> ask, Func<TestAnswer, Task<bool>> holds)
    {
        // The clock advances so that retries after a back-off can run.
        TestAnswer? answer = null;
        await Wait.AdvancingAsync(
            () => Time.Advance(TimeSpan.FromMilliseconds(20)),
            async () => await holds(answer = await ask()),
            () => $"{answer!.Request}: {answer.Code} {answer.Text}");
        return answer!;
    }

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        File.Delete(_tokenFile);
        await _running;
        _stopping.Dispose();
    }

    private static DefaultHttpContext NewRequest(string method, string path, (string Name, string Value)[] headers)
    {
        DefaultHttpContext context = new();
        int question = path.IndexOf('?', StringComparison.Ordinal);
        context.Request.Method = method;
        context.Request.Path = Uri.UnescapeDataString(question < 0 ? path : path[..question]);
        context.Request.QueryString = new QueryString(question < 0 ? "" : path[question..]);
        context.Request.Headers.Authorization = "Bearer admin";
        context.Request.ContentType = "application/json";
        foreach ((string name, string value) in headers)
        {
            context.Request.Headers[name] = value;
        }

        return context;
    }
}

/// <summary>A response of the test server.</summary>
internal sealed record TestAnswer(int Code, string Text, IHeaderDictionary Headers, string Request)
{
    public byte[] Bytes { get; init; } = [];

    public JsonObject Json => JsonNode.Parse(Text)!.AsObject();

    public string Message => Json["message"]?.GetValue<string>() ?? "";

    public string?[] Warnings => Headers["Warning"].ToArray();

    public TestAnswer Is(int code)
    {
        Assert.True(Code == code, $"{Request}: {Code}, not {code}: {Text}");
        return this;
    }
}
