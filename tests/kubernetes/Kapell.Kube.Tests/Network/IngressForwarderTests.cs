using System.Net;
using System.Net.Sockets;
using Kapell.Machinery;
using Kapell.TestKit;
using Kapell.Traffic.Ingress;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Network;

/// <summary>The ingress in front of backends that answer with given bytes.</summary>
public sealed class IngressForwarderTests : IAsyncLifetime
{
    private const string Ok = "HTTP/1.1 200 OK|", Chunked = Ok + "Transfer-Encoding: chunked||", Plain = Ok + "Content-Length: 2||ab";
    private readonly BackendClients _clients = new(static _ => null, TimeProvider.System);
    private readonly HttpClient _client = new(new SocketsHttpHandler { UseProxy = false, UseCookies = false });
    private readonly IngressGate _gate;
    private readonly IngressForwarder _forwarder;
    private readonly IngressPort _ingress;
    private IngressTable? _table;

    public IngressForwarderTests()
    {
        _gate = new IngressGate(0, _clients, TimeProvider.System);
        _forwarder = new IngressForwarder(_clients, _gate, () => _table!, TimeProvider.System);
        _ingress = new IngressPort(new(IPAddress.Loopback, 0), null, _forwarder.HandleAsync, TimeProvider.System) { Clients = _clients };
    }

    private static CancellationToken Cancel => TestContext.Current.CancellationToken;

    private string Url => $"http://127.0.0.1:{_ingress.Number}/a?b";

    public async ValueTask InitializeAsync() => Assert.Null(await _ingress.OpenAsync(Cancel));

    public async ValueTask DisposeAsync()
    {
        await _ingress.DisposeAsync();
        Array.ForEach<IDisposable>([_client, _clients, _forwarder], static d => d.Dispose());
    }

    [Theory]
    [InlineData("GET", Plain, "200 ab", 1)]
    [InlineData("GET", Chunked + "1;x=y|a|1|b|0|Sum: 1||", "200 ab", 1)]
    [InlineData("GET", "HTTP/1.1 103 Early Hints|Content-Length: 9||" + Plain, "200 ab", 1)]
    [InlineData("GET", "HTTP/1.1 304||", "304 ", 1)]
    [InlineData("GET", "HTTP/1.0 200 OK\nA: b\n\nab$", "200 ab", 2)]
    [InlineData("GET", Ok + "Connection: close|Content-Length: 2||ab", "200 ab", 2)]
    [InlineData("GET", Plain + "HTTP/1.1 403 No||", "200 ab", 2)]
    [InlineData("GET", Ok + "Content-Length: 1|Transfer-Encoding: chunked||2|ab|0||", "200 ab", 1)]
    [InlineData("GET", "HTTP/1.1 204 Empty|Content-Length: 2||", "204 ", 1)]
    [InlineData("HEAD", Plain, "200 ", 2)]
    [InlineData("GET", Ok + "Content-Length: 1|Content-Length: 2||ab", "502 ", 2)]
    [InlineData("GET", Ok + "Content-Length: +2||ab", "502 ", 2)]
    [InlineData("GET", Ok + "A: b\rContent-Length: 1|Content-Length: 2||ab", "200 ab", 1)] // a bare CR is a blank
    [InlineData("GET", Chunked + "fffffffffffffffff|", "502 ", 2)]
    [InlineData("GET", "SSH-2.0|", "502 ", 2)]
    [InlineData("GET", "$", "502 ", 8)] // HttpClient repeats a GET three times
    public async Task A_connection_is_used_again_only_after_a_clear_end(string method, string answer, string expected, int connections)
    {
        using ScriptedBackend backend = Route(_ => answer);
        Assert.Equal((expected, expected, connections), (await AskAsync(method), await AskAsync(method), backend.Connections));
    }

    [Theory]
    [InlineData(Chunked + "1|a|$")]
    [InlineData(Chunked + "1|ab|0||")]
    [InlineData(Ok + "Content-Length: 2||a$")]
    public async Task A_body_that_breaks_off_never_looks_whole(string answer)
    {
        using ScriptedBackend backend = Route(_ => answer);
        await Assert.ThrowsAsync<HttpRequestException>(() => _client.GetStringAsync(Url, Cancel));
        using HttpClient old = new(new SocketsHttpHandler { UseProxy = false }) { DefaultRequestVersion = HttpVersion.Version10 };
        await Assert.ThrowsAsync<HttpRequestException>(() => old.GetStringAsync(Url, Cancel));
    }

    [Fact]
    public async Task A_request_that_changes_something_is_sent_once()
    {
        using ScriptedBackend backend = Route(static _ => "$", endpoints: 3);
        Assert.Equal(("502 ", 1), (await AskAsync("DELETE"), backend.Requests.Count));
    }

    [Theory]
    [InlineData("GET")]
    [InlineData("OPTIONS")]
    public async Task The_head_of_a_quiet_stream_is_passed_at_once(string method)
    {
        using ScriptedBackend backend = Route(static _ => Ok + "Content-Type: text/event-stream|Transfer-Encoding: chunked||");
        using HttpRequestMessage request = new(new HttpMethod(method), Url);
        using HttpResponseMessage response = await _client.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, Cancel);
        Assert.Equal(HttpStatusCode.OK, response.StatusCode);
    }

    [Fact]
    public async Task A_flood_of_headers_is_refused()
    {
        using ScriptedBackend backend = Route(static _ => Ok + string.Concat(Enumerable.Repeat("a:b|", 20_000)) + "|$");
        Assert.Equal("502 ", await AskAsync("GET"));
    }

    [Fact]
    public async Task A_request_is_repeated_if_the_backend_closes_its_idle_connection()
    {
        using ScriptedBackend backend = Route(static earlier => earlier == 0 ? Plain : "$");
        Assert.Equal(("200 ab", "200 ab", 3), (await AskAsync("GET"), await AskAsync("GET"), backend.Requests.Count));
    }

    [Fact]
    public async Task A_silent_backend_gives_504_and_a_missing_one_502()
    {
        using (Route(static _ => "", "nginx.ingress.kubernetes.io/proxy-read-timeout: '1'"))
        {
            Assert.Equal("504 ", await AskAsync("GET"));
        }

        Route(static _ => "").Dispose(); // without the one-second timeout, which a stall would turn into a 504
        Assert.Equal(("502 ", "502 "), (await AskAsync("GET"), await AskAsync("OPTIONS")));
    }

    [Theory]
    [InlineData("GET", 1)]
    [InlineData("GET", 2)]
    [InlineData("OPTIONS", 1)]
    public async Task Large_responses_arrive_whole_side_by_side(string method, int version)
    {
        string body = string.Join(' ', Enumerable.Range(0, 1_000_000));
        using ScriptedBackend backend = Route(_ => $"{Ok}Long: {body[..20_000]}.|Content-Length: {body.Length}||{body}");
        _client.DefaultRequestHeaders.ConnectionClose = true;
        string[] answers = await Task.WhenAll(Enumerable.Range(0, 4).Select(_ => AskAsync(method, version)));
        Assert.Equal(4, answers.Count(answer => answer == "200 " + body));
    }

    [Theory]
    [InlineData("X-Hop")]
    [InlineData("keep-alive, x-hop")]
    [InlineData("X-Hop, close")]
    [InlineData("Upgrade, X-Hop")]
    [InlineData("X-Hop, X-Real-IP, Host")]
    public async Task Headers_that_Connection_names_are_not_forwarded(string options)
    {
        using ScriptedBackend backend = Route(_ => $"{Ok}Connection: {options}|X-Hop: 1|X-End: 1|Content-Length: 0||");
        using HttpRequestMessage request = new(HttpMethod.Get, Url) { Headers = { { "X-Hop", "1" }, { "X-End", "1" } } };
        request.Headers.TryAddWithoutValidation("Connection", options);
        using HttpResponseMessage response = await _client.SendAsync(request, Cancel);
        List<string> got = Assert.Single(backend.Requests);
        Assert.Equal((false, true, true), (got.Contains("X-Hop: 1"), got.Contains("X-End: 1"), got.Contains("X-Real-IP: 127.0.0.1")));
        Assert.Equal((false, true), (response.Headers.Contains("X-Hop"), response.Headers.Contains("X-End")));
        Assert.Equal(options.EndsWith("close", StringComparison.Ordinal), response.Headers.ConnectionClose == true);
    }

    [Fact]
    public async Task A_client_that_alternates_between_two_services_reaches_all_their_endpoints()
    {
        using ScriptedBackend first = new(static _ => Plain), second = new(static _ => Plain);
        KubeObject ingress = YamlObject.Of("""
            metadata: {name: web}
            spec: {rules: [{http: {paths: [{path: /a, backend: {service: {name: a}}}, {path: /b, backend: {service: {name: b}}}]}}]}
            """);
        EndPoint[] pods = [new IPEndPoint(IPAddress.Loopback, first.Port), new IPEndPoint(IPAddress.Loopback, second.Port)];
        _table = new([ingress], (_, _) => new("", pods), new(static _ => null, static _ => null));
        foreach (char path in "abab")
        {
            await _client.GetStringAsync($"http://127.0.0.1:{_ingress.Number}/{path}", Cancel);
        }

        Assert.All([first, second], static pod => Assert.Equal(["GET /a HTTP/1.1", "GET /b HTTP/1.1"], pod.Requests.Select(r => r[0])));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_request_that_never_arrived_goes_to_the_next_endpoint_with_its_body(bool isSilent)
    {
        // A listener whose queue is full drops further handshakes.
        using Socket failing = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        using TcpClient queued = new();
        failing.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        if (isSilent)
        {
            failing.Listen(0);
            await queued.ConnectAsync((IPEndPoint)failing.LocalEndPoint!, Cancel);
        }

        await using IngressPort echo =
            new(new(IPAddress.Loopback, 0), null, c => c.Request.Body.CopyToAsync(c.Response.Body), TimeProvider.System);
        Assert.Null(await echo.OpenAsync(Cancel));
        EndPoint[] pods = [failing.LocalEndPoint!, new IPEndPoint(IPAddress.Loopback, echo.Number)];
        KubeObject ingress = YamlObject.Of("{metadata: {name: web}, spec: {defaultBackend: {service: {name: web}}}}");
        _table = new([ingress], (_, _) => new("", pods), new(static _ => null, static _ => null));
        for (int i = 0; i < 4; i++)
        {
            using HttpResponseMessage response = await _client.PostAsync(Url, new StringContent("a=b"), Cancel);
            Assert.Equal((HttpStatusCode.OK, "a=b"), (response.StatusCode, await response.Content.ReadAsStringAsync(Cancel)));
        }
    }

    [Fact]
    public void A_failing_endpoint_is_avoided_until_one_request_has_tried_it_again()
    {
        FakeTimeProvider clock = new();
        FailingEndpoints failing = new(clock);
        EndPoint[] pods = [IPEndPoint.Parse("192.0.2.1:80"), IPEndPoint.Parse("192.0.2.2:80")];
        int Next(string tenant = "shop") => failing.NextUsable(tenant, pods, start: 0);
        failing.NoteFailure("shop", pods[0]);
        Assert.Equal((1, 0), (Next(), Next("blog")));
        clock.Advance(TimeSpan.FromSeconds(10));
        Assert.Equal((0, 1), (Next(), Next()));
        failing.NoteFailure("shop", pods[1]);
        Assert.Equal(1, failing.NextUsable("shop", pods, start: 1));
        failing.NoteAnswer("shop", pods[0]);
        Assert.Equal(0, failing.NextUsable("shop", pods, start: 1));
    }

    [Fact]
    public async Task A_backend_that_closes_during_an_upload_gives_502()
    {
        using ScriptedBackend backend = Route(static _ => "$");
        using HttpRequestMessage request = new(HttpMethod.Post, Url)
        {
            Content = new ByteArrayContent(new byte[32 << 20]),
            Version = HttpVersion.Version20,
            VersionPolicy = HttpVersionPolicy.RequestVersionExact,
        };
        Task<HttpResponseMessage> answer = _client.SendAsync(request, Cancel);
        await Wait.UntilAsync(() => !backend.Requests.IsEmpty);
        backend.Dispose();
        Assert.Equal(HttpStatusCode.BadGateway, (await answer).StatusCode);
    }

    private ScriptedBackend Route(Func<int, string> answer, string annotations = "", int endpoints = 1)
    {
        ScriptedBackend backend = new(answer);
        KubeObject ingress = YamlObject.Of(
            $"{{metadata: {{name: web, annotations: {{{annotations}}}}}, spec: {{defaultBackend: {{service: {{name: web}}}}}}}}");
        EndPoint[] pods = [.. Enumerable.Repeat(new IPEndPoint(IPAddress.Loopback, backend.Port), endpoints)];
        _table = new([ingress], (_, _) => new("", pods), new(static _ => null, static _ => null));
        return backend;
    }

    private async Task<string> AskAsync(string method, int version = 1)
    {
        using HttpRequestMessage request = new(new HttpMethod(method), Url)
        {
            Version = version == 2 ? HttpVersion.Version20 : new Version(1, version),
            VersionPolicy = HttpVersionPolicy.RequestVersionExact,
        };
        using HttpResponseMessage response = await _client.SendAsync(request, Cancel);
        return $"{(int)response.StatusCode} {await response.Content.ReadAsStringAsync(Cancel)}";
    }
}
