using System.Net;
using System.Net.Sockets;
using System.Text;
using Kapell.Base;
using Kapell.Machinery;
using Kapell.Traffic.Ingress;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Xunit;

namespace Kapell.Kube.Tests.Network;

/// <summary>Sends real requests through the ingress to backends that answer with what they got.</summary>
public sealed class IngressTrafficTests : IAsyncLifetime
{
    private const string Nginx = "nginx.ingress.kubernetes.io/";
    private static readonly IPEndPoint Anywhere = new(IPAddress.Loopback, 0);
    private readonly IngressCertificates _certificates = new(TimeProvider.System);
    private readonly BackendClients _clients = new(static _ => YamlObject.Of("spec: {clusterIP: 127.0.0.1}"), TimeProvider.System);
    private readonly IngressGate _gate;
    private readonly IngressForwarder _forwarder;
    private readonly IngressPort _ingress, _plain, _second, _secure;
    private IngressTable? _table;

    public IngressTrafficTests()
    {
        _gate = new IngressGate(443, _clients, TimeProvider.System);
        _forwarder = new IngressForwarder(_clients, _gate, () => _table!, TimeProvider.System);
        _ingress = new IngressPort(Anywhere, null, _forwarder.HandleAsync, TimeProvider.System) { Clients = _clients };
        (_plain, _second) = (new(Anywhere, null, EchoAsync, TimeProvider.System), new(Anywhere, null, EchoAsync, TimeProvider.System));
        _secure = new IngressPort(Anywhere, _certificates, EchoAsync, TimeProvider.System);
    }

    private static CancellationToken Cancel => TestContext.Current.CancellationToken;

    private IngressPort[] Ports => [_ingress, _plain, _second, _secure];

    public async ValueTask InitializeAsync() => Assert.All(await Task.WhenAll(Ports.Select(static p => p.OpenAsync(Cancel))), Assert.Null);

    public async ValueTask DisposeAsync()
    {
        Array.ForEach<IDisposable>([_clients, _forwarder], static d => d.Dispose());
        await Task.WhenAll(Ports.Select(static p => p.DisposeAsync().AsTask()));
        _certificates.Dispose();
    }

    [Fact]
    public async Task Odd_requests_arrive_as_they_do_without_the_ingress()
    {
        Route("");
        string[] pieces = ["a", "/", "//", "%2F", "%2f", "%252F", "%2B", "+", "%20", "/../", "/./", "%2e%2e", ";a=b", ":", "@", "%E9",
            "%C3%A9",
            "?", "&", "=", "%7B", "[", "|", "~", "%25"];
        Prng random = new(1);
        for (int i = 0; i < 300; i++)
        {
            string target = "/" + string.Concat(
                Enumerable.Range(0, random.NextInt(0, 8)).Select(_ => pieces[random.NextInt(0, pieces.Length)]));
            string header = $"X-Name: <{(char)random.NextInt(0x80, 0x100)}\u00c3\u009cbersicht, \"a\"; b>";
            string direct = await SendAsync(target, header, _plain), forwarded = await SendAsync(target, header);
            Assert.Equal($"GET {target} ", Header(direct, "Got")[..(target.Length + 5)]);
            Assert.All(["Got", "X-Name", "Strict-Transport-Security"], name => Assert.Equal(Header(direct, name), Header(forwarded, name)));
        }
    }

    [Theory]
    [InlineData("", "appProtocol: kubernetes.io/h2c", "http HTTP/2")]
    [InlineData(Nginx + "backend-protocol: GRPC", "", "http HTTP/2")]
    [InlineData(Nginx + "backend-protocol: GRPCS", "", "https HTTP/2")]
    [InlineData(Nginx + "backend-protocol: HTTPS", "", "https HTTP/1.1")]
    [InlineData("", "appProtocol: https", "https HTTP/1.1")]
    public async Task The_backend_gets_its_protocol_and_an_HTTP2_client_its_trailers(string annotations, string port, string protocol)
    {
        Route(annotations, port: port, backends: [protocol.StartsWith("https", StringComparison.Ordinal) ? _secure : _plain]);
        using HttpClient client = new(new SocketsHttpHandler { UseProxy = false })
        {
            DefaultRequestVersion = HttpVersion.Version20,
            DefaultVersionPolicy = HttpVersionPolicy.RequestVersionExact,
        };
        using StringContent body = new("hello");
        using HttpResponseMessage response = await client.PostAsync($"http://127.0.0.1:{_ingress.Number}/a.B/C", body, Cancel);
        Assert.Equal("hello", await response.Content.ReadAsStringAsync(Cancel));
        Assert.StartsWith("POST /a.B/C " + protocol, response.Headers.GetValues("Got").Single(), StringComparison.Ordinal);
        Assert.Equal(protocol.EndsWith('2'), response.TrailingHeaders.Contains("grpc-status"));
    }

    [Theory]
    [InlineData("web.other.svc.cluster.local", "200")]
    [InlineData("127.0.0.1", "502")]
    [InlineData("localhost", "502")]
    public async Task An_ExternalName_leads_to_a_service_but_not_to_this_machines_loopback(string name, string code)
    {
        Route("", service: $"{{type: ExternalName, externalName: {name}, ports: [{{port: 80, targetPort: {_plain.Number}}}]}}");
        Assert.Equal(code, (await SendAsync("/"))[9..12]);
    }

    [Theory]
    [InlineData("rewrite-target: /$2", "/api(/|$)(.*)", "/API/a%2Fb?c=%2B", "Got: GET /a%2Fb?c=%2B ")]
    [InlineData("rewrite-target: /$2", "/api(/|$)(.*)", "/api/x/../a", "Got: GET /a ")]
    [InlineData("rewrite-target: /$2", "/api(/|$)(.*)", "/apis", " 404 ")]
    [InlineData("rewrite-target: '/b?c=d'", "/a", "/a/x?e", "Got: GET /b?c=d&e ")]
    [InlineData("rewrite-target: /public/$2", "/a/b(/|$)(.*)", "/a/b/..%2Fadmin", " 400 ")]
    [InlineData("rewrite-target: /assets/$1", "/static(.*)", "/static../admin", " 400 ")]
    [InlineData("upstream-vhost: inner", "/", "/admin#x", " 400 ")]
    [InlineData("use-regex: 'true'", "/a/[0-9]+$", "/a/12", "Got: GET /a/12 ")]
    [InlineData("app-root: /app", "/", "/", "Location: /app\r")]
    [InlineData("permanent-redirect: 'https://new.example$request_uri'", "/", "/a?b", "Location: https://new.example/a?b\r")]
    [InlineData("temporal-redirect: 'https://new.example'", "/", "/a", " 302 ")]
    [InlineData("upstream-vhost: inner", "/", "/", "HTTP/1.1 inner\r")]
    [InlineData("enable-cors: 'true'", "/", "/", "Access-Control-Allow-Origin: *\r")]
    public async Task Annotations_of_ingress_nginx_act(string annotation, string path, string target, string expected)
    {
        Assert.Empty(Route(Nginx + annotation, path).Ignored);
        Assert.Contains(expected, await SendAsync(target), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Origins_and_body_sizes_are_limited_and_what_has_no_effect_is_named()
    {
        IngressTable table = Route(
            $"{Nginx}enable-cors: 'true', {Nginx}cors-allow-origin: 'https://*.a.example', {Nginx}proxy-body-size: 1k, "
            + $"{Nginx}proxy-read-timeout: soon, {Nginx}proxy-buffering: 'on'");
        Assert.Equal([Nginx + "proxy-buffering", Nginx + "proxy-read-timeout"],
            table.Ignored.Select(static i => i.Message.Split(' ')[1]).Order());
        Assert.Equal("https://b.a.example", Header(await SendAsync("/", "Origin: https://b.a.example"), "Access-Control-Allow-Origin"));
        Assert.Equal("", Header(await SendAsync("/", "Origin: https://evil.example/.a.example"), "Access-Control-Allow-Origin"));
        Assert.Contains(" 413 ", await SendAsync("/", "Content-Length: 1025"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_cookie_keeps_a_client_at_its_endpoint_while_that_answers()
    {
        Route(Nginx + "affinity: cookie", backends: [_plain, _second]);
        string first = await SendAsync("/"), cookie = "Cookie: " + Header(first, "Set-Cookie").Split(';')[0];
        for (int i = 0; i < 4; i++)
        {
            Assert.Equal(Header(first, "Port"), Header(await SendAsync("/", cookie), "Port"));
        }

        await Ports.Single(p => $"{p.Number}" == Header(first, "Port")).DisposeAsync();
        Assert.StartsWith("INGRESSCOOKIE=", Header(await SendAsync("/", cookie), "Set-Cookie"), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("Status: 200\r\nX-Name: anna", " 200 ", "anna")]
    [InlineData("Status: 401", "Location: https://shop.example/login?rd=http%3A%2F%2Fshop.example%2Fa\r", "")]
    [InlineData("Status: 403", " 403 ", "")]
    [InlineData("Status: 302", " 500 ", "")]
    public async Task Only_a_yes_of_the_authentication_server_lets_a_request_pass(string headers, string expected, string user)
    {
        Route($"{Nginx}auth-url: 'http://login.auth.svc:{_second.Number}/auth', {Nginx}auth-signin: 'https://$host/login', "
            + $"{Nginx}auth-response-headers: 'X-Name, X-Role'");
        string response = await SendAsync("/a", headers + "\r\nX-Role: forged");
        Assert.Contains(expected, response, StringComparison.Ordinal);
        Assert.Equal((user, ""), (Header(response, "X-Name"), Header(response, "Got-Role")));
        await _second.DisposeAsync();
        Assert.Contains(" 500 ", await SendAsync("/a", headers), StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_lifetime_of_a_cookie_is_not_chosen_by_the_alphabet()
    {
        Route($"{Nginx}affinity: cookie, {Nginx}session-cookie-max-age: '172800', {Nginx}session-cookie-expires: '900'");
        Assert.Contains("Max-Age=172800", Header(await SendAsync("/"), "Set-Cookie"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_port_that_is_taken_is_reported_and_opens_once_it_is_free()
    {
        await using IngressPort late = new(new IPEndPoint(IPAddress.Loopback, _second.Number), null, EchoAsync, TimeProvider.System);
        Assert.Contains("in use", await late.OpenAsync(Cancel), StringComparison.Ordinal);
        await _second.DisposeAsync();
        Assert.Null(await late.OpenAsync(Cancel));
    }

    private static async Task EchoAsync(HttpContext context)
    {
        (HttpRequest request, HttpResponse response) = (context.Request, context.Response);
        response.StatusCode = request.Path == "/auth" ? int.Parse(request.Headers["Status"]!, null) : 200;
        response.Headers["Got"] =
            $"{request.Method} {context.Features.Get<IHttpRequestFeature>()!.RawTarget} {request.Scheme} {request.Protocol} {request.Host}";
        (response.Headers["X-Name"], response.Headers["Got-Role"]) = (request.Headers["X-Name"], request.Headers["X-Role"]);
        (response.Headers["Port"], response.Headers.StrictTransportSecurity) = ($"{context.Connection.LocalPort}", "max-age=1");
        await request.Body.CopyToAsync(response.Body, context.RequestAborted);
        if (response.SupportsTrailers())
        {
            response.AppendTrailer("grpc-status", "0");
        }
    }

    private static string Header(string response, string name) => response.Split("\r\n")
        .FirstOrDefault(l => l.StartsWith(name + ": ", StringComparison.OrdinalIgnoreCase))?[(name.Length + 2)..] ?? "";

    private IngressTable Route(string annotations, string path = "/", string port = "", string? service = null,
        IngressPort[]? backends = null)
    {
        KubeObject ingress = YamlObject.Of($$"""
            metadata: {name: web, namespace: shop, annotations: { {{annotations}} } }
            spec: {rules: [{http: {paths: [{path: '{{path}}', pathType: Prefix, backend: {service: {name: web, port: {number: 80} } } }]} }]}
            """);
        KubeObject target = YamlObject.Of($"{{metadata: {{name: web}}, spec: {service ?? $"{{ports: [{{port: 80, {port}}}]}}"} }}");
        KubeObject[] slices = [.. (backends ?? [_plain])
            .Select(static b => YamlObject.Of($"{{ports: [{{port: {b.Number}}}], endpoints: [{{addresses: [127.0.0.1]}}]}}"))];
        return _table = new IngressTable(
            [ingress], (space, reference) => IngressBackend.Of(space, reference, target, slices), new(_ => target, static _ => null));
    }

    /// <summary>Sends a request byte by byte, one for each character, and returns the head of the response likewise.</summary>
    private async Task<string> SendAsync(string target, string header = "Accept: */*", IngressPort? to = null)
    {
        using TcpClient client = new();
        await client.ConnectAsync(IPAddress.Loopback, (to ?? _ingress).Number, Cancel);
        await client.GetStream().WriteAsync(Encoding.Latin1.GetBytes($"GET {target} HTTP/1.1\r\nHost: shop.example\r\n{header}\r\n\r\n"),
            Cancel);
        using StreamReader reader = new(client.GetStream(), Encoding.Latin1);
        StringBuilder head = new();
        while (await reader.ReadLineAsync(Cancel) is { Length: > 0 } line)
        {
            head.Append(line).Append("\r\n");
        }

        return head.ToString();
    }
}
