using System.Net;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Server;
using Kapell.ApiServer.Subresources;
using Kapell.Etcd.Client;
using Kapell.Kube.Tests.Server;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Time.Testing;

namespace Kapell.Control.Tests.Bench;

/// <summary>
/// An API server on an in-memory store. All tests of the process share it, because a start costs more than a test. It is emptied between
/// tests.
/// </summary>
internal sealed class SharedServer
{
    private static readonly TimeSpan Step = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan Morning = new(3, 4, 5);
    private static SharedServer? _usual;
    private static SharedServer? _beta;
    private readonly MemoryEtcd _store = new();
    private readonly ServerInstance _server;
    private readonly IReadOnlyDictionary<string, EtcdEntry> _empty;

    /// <summary>Starts a server.</summary>
    /// <param name="change">Changes the default server options.</param>
    public SharedServer(Func<ServerOptions, ServerOptions> change, PoolTurns? turns = null)
    {
        Loop = new OneThread { Turns = turns };
        string tokens = Path.GetTempFileName();
        File.WriteAllText(tokens, "admin,admin,1,\"system:masters\"\nalice,alice,2,\"staff\"\n");
        ServerOptions options = change(new ServerOptions
        {
            EtcdServers = [], EtcdCompactionInterval = TimeSpan.Zero, AdvertiseAddress = "192.0.2.1", PriorityAndFairness = false,
            TokenAuthFile = tokens,

            // The first two plugins add many fields to each pod. The resize validators need a Node, and would hide the kubelet's refusals.
            DisableAdmissionPlugins = ["ServiceAccount", "DefaultTolerationSeconds", "PodResizeValidator", "NodeDeclaredFeatureValidator"],
        });
        _server = ApiServerBuilder.Build(options, _store, Time, 1, new LoggerFactory([Log]), new NoNetwork());
        File.Delete(tokens);
        Loop.Inside(() => _ = _server.RunAsync(CancellationToken.None));
        while (Ask("GET", "/readyz", [], "").Code != 200)
        {
            Loop.Inside(() => Time.Advance(Step));
            Loop.Settle();
        }

        _empty = _store.Content();
    }

    public OneThread Loop { get; }

    public FakeTimeProvider Time { get; } = new(new DateTimeOffset(2026, 1, 2, 3, 4, 5, TimeSpan.Zero))
    {
        AutoAdvanceAmount = TimeSpan.FromMicroseconds(1), // event names contain the time and must differ
    };

    public LogLines Log { get; } = new();

    /// <summary>Returns the server that most tests use, with its clock at 03:04:05 of a new day.</summary>
    public static SharedServer Usual() => (_usual ??= new SharedServer(static o => o)).OnNewDay();

    /// <summary>The server that also serves the APIs which are off by default.</summary>
    public static SharedServer WithBeta() =>
        (_beta ??= new SharedServer(static o => o with { RuntimeConfig = new RuntimeConfig(["api/all=true"]) })).OnNewDay();

    /// <summary>Sets the clock to 03:04:05 of the next day and clears the log.</summary>
    public SharedServer OnNewDay()
    {
        Loop.Inside(() => Time.SetUtcNow(new DateTimeOffset(Time.GetUtcNow().UtcDateTime.Date.AddDays(1) + Morning, TimeSpan.Zero)));
        Loop.Settle();
        Log.Lines.Clear();
        return this;
    }

    public Task HandleAsync(HttpContext context) => _server.HandleAsync(context, CancellationToken.None);

    /// <summary>Sends a request to the server and waits for the response.</summary>
    /// <param name="headers">Further headers. The caller is a member of system:masters unless they say otherwise.</param>
    public Answer Ask(string method, string path, byte[] body, string type, params (string Name, string Value)[] headers)
    {
        DefaultHttpContext context = new();
        int question = path.IndexOf('?', StringComparison.Ordinal);
        context.Request.Method = method;
        context.Request.Path = question < 0 ? path : path[..question];
        context.Request.QueryString = new QueryString(question < 0 ? "" : path[question..]);
        context.Request.ContentType = type;
        context.Request.Headers.Authorization = "Bearer admin";
        foreach ((string name, string value) in headers)
        {
            context.Request.Headers[name] = value;
        }

        context.Request.Body = new MemoryStream(body);
        using MemoryStream answer = new();
        context.Response.Body = answer;
        Task? served = null;
        Loop.Inside(() => served = AnswerAsync(context));
        if (!served!.IsCompleted || method != "GET")
        {
            Loop.Settle();
        }

        Assert.True(served.IsCompleted, $"{method} {path}: no answer although nobody has anything to do");
        served.GetAwaiter().GetResult();
        return new Answer($"{method} {path}", context.Response.StatusCode,
            answer.ToArray()) { Warnings = context.Response.Headers.Warning };
    }

    public List<EtcdEvent> WritesAfter(long revision) => _store.WritesAfter(revision);

    /// <summary>Resets the store to its state before the test.</summary>
    public void Clear()
    {
        Loop.Inside(() => _ = _store.RestoreAsync(_empty));
        Loop.Settle();
    }

    private async Task AnswerAsync(DefaultHttpContext context)
    {
        await _server.HandleAsync(context, CancellationToken.None);
        await context.Response.BodyWriter.FlushAsync();
    }

    private sealed class NoNetwork : IBackendNetwork
    {
        public Task<IPAddress[]> ResolveAsync(string host, CancellationToken cancel) =>
            throw new IOException("there is no network in this test");

        public Task<Stream> ConnectAsync(IPAddress address, int port, CancellationToken cancel) =>
            throw new IOException("there is no network in this test");
    }
}
