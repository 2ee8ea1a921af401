using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Net.WebSockets;
using System.Text;
using Kapell.Machinery;
using Kapell.Traffic.Annotations;
using Kapell.Traffic.Ingress;
using Kapell.Traffic.Steps;
using Kapell.Transport.Traffic;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.WebSockets;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using Microsoft.Extensions.Primitives;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Network;

/// <summary>An ingress for the classes nginx and traefik on loopback ports. Its backends answer with the request that they got.</summary>
internal sealed class IngressSite : IAsyncDisposable
{
    /// <summary>The header of the one user, ben.</summary>
    public const string Login = "Authorization: Basic YmVuOnB3";

    private static readonly IPEndPoint Anywhere = new(IPAddress.Loopback, 0);
    private readonly BackendClients _clients = new(static _ => YamlObject.Of("spec: {clusterIP: 127.0.0.1}"), TimeProvider.System);
    private readonly IngressGate _gate;
    private readonly IngressForwarder _forwarder;
    private readonly IngressPort _ingress;
    private readonly IngressPort _web = new(Anywhere, null, static c => EchoAsync(c, "web"), TimeProvider.System);
    private readonly IngressPort _next = new(Anywhere, null, static c => EchoAsync(c, "next"), TimeProvider.System);
    private IngressTable? _table;

    public IngressSite(params string[] trusted)
    {
        _gate = new IngressGate(443, _clients, Clock);
        _forwarder = new IngressForwarder(_clients, _gate, () => _table!, TimeProvider.System) { Budget = Budget };
        _ingress = new IngressPort(Anywhere, null, _forwarder.HandleAsync, TimeProvider.System)
        {
            Clients = _clients,
            Budget = Budget,
            Proxies = new TrustedProxies(trusted),
        };
    }

    public TrafficBudget Budget { get; } = new(16 << 20, 1000);

    public int Port => _ingress.Number;

    /// <summary>The clock of the rate limits.</summary>
    public FakeTimeProvider Clock { get; } = new();

    /// <summary>The method that <see cref="GetAsync"/> sends.</summary>
    public string Method { get; set; } = "GET";

    private static CancellationToken Cancel => TestContext.Current.CancellationToken;

    /// <summary>Writes an Ingress for shop.example. In annotations, <c>n/</c> and <c>t/</c> stand for the controllers' prefixes.</summary>
    public static string Ingress(string className, string annotations, string path = "/", string service = "web", bool hasTls = false)
    {
        string all = (" " + annotations).Replace(" n/", " " + IngressAnnotations.Nginx, StringComparison.Ordinal)
            .Replace(" t/", " " + IngressAnnotations.Traefik, StringComparison.Ordinal);
        return $$"""
            kind: Ingress
            metadata: {name: {{service}}, namespace: shop, annotations: { {{all}} } }
            spec:
              ingressClassName: {{className}}
              tls: [{{(hasTls ? "{secretName: c}" : "")}}]
              rules: [{host: shop.example, http: {paths: [{path: '{{path}}', pathType: Prefix, backend: {service: {name: {{service}} } } }]} }]
            """;
    }

    /// <param name="objects">Ingresses and Middlewares. <c>AUTH</c> is a server that answers with the request's header Status.</param>
    public async Task<IngressTable> ServeAsync(params string[] objects)
    {
        Assert.All(await Task.WhenAll(_ingress.OpenAsync(Cancel), _web.OpenAsync(Cancel), _next.OpenAsync(Cancel)), Assert.Null);
        ILookup<string, KubeObject> byKind = objects
            .Select(o => YamlObject.Of(o.Replace("AUTH", $"http://login.auth.svc:{_next.Number}/auth", StringComparison.Ordinal)))
            .ToLookup(static o => o.Kind);
        KubeObject users = YamlObject.Of("data:\n  auth: " + Convert.ToBase64String("ben:{SHA}GpHWL3ymc5liWkNopqtdSjuqYHM="u8));
        AnnotationSources sources = new(static _ => null, _ => users)
        {
            Classes = new IngressClasses(["nginx", "traefik"]),
            Middlewares = TraefikMiddlewares.Among(byKind["Middleware"]),
        };
        IPEndPoint PodOf(string service) =>
            new(IPAddress.Loopback, (service switch { "web" => _web, "self" => _ingress, _ => _next }).Number);
        IngressBackend BackendOf(string service) => new("", [PodOf(service)]) { AppProtocol = service == "h2c" ? "kubernetes.io/h2c" : "" };
        return _table = new IngressTable([.. byKind["Ingress"]], (_, service) => BackendOf(service.Text("name")), sources);
    }

    /// <summary>Returns the head of the response. <c>|</c> stands for CRLF, also in the arguments.</summary>
    public async Task<string> GetAsync(string target = "/", string headers = "A: b", string host = "shop.example", string preamble = "")
    {
        using TcpClient client = new();
        await client.ConnectAsync(IPAddress.Loopback, _ingress.Number, Cancel);
        string request = $"{preamble}{Method} {target} HTTP/1.1|Host: {host}|{headers}||".Replace("|", "\r\n", StringComparison.Ordinal);
        await client.GetStream().WriteAsync(Encoding.Latin1.GetBytes(request), Cancel);
        using StreamReader reader = new(client.GetStream(), Encoding.Latin1);
        StringBuilder head = new();
        while (await reader.ReadLineAsync(Cancel) is { Length: > 0 } line)
        {
            head.Append(line).Append('|');
        }

        return head.ToString();
    }

    public async ValueTask DisposeAsync()
    {
        await _ingress.DisposeAsync();
        _clients.Dispose();
        _forwarder.Dispose();
        await _web.DisposeAsync();
        await _next.DisposeAsync();
    }

    private static async Task SendBytesAsync(HttpResponse response, int length)
    {
        byte[] block = new byte[32 << 10];
        response.ContentLength = length;
        for (int left = length; left > 0; left -= block.Length)
        {
            await response.Body.WriteAsync(block.AsMemory(0, Math.Min(left, block.Length)));
        }
    }

    private static async Task CountAsync(HttpContext context)
    {
        using MemoryStream body = new();
        await context.Request.Body.CopyToAsync(body);
        await context.Response.WriteAsync($"{body.Length}");
    }

    private static async Task EchoMessagesAsync(HttpContext context)
    {
        await using WebSocketStream socket =
            WebSocketStream.Create(await context.WebSockets.AcceptWebSocketAsync(), WebSocketMessageType.Binary, ownsWebSocket: true);
        await socket.CopyToAsync(socket);
    }

    private static Task EchoAsync(HttpContext context, string name)
    {
        switch (context.Request.Path.Value)
        {
            case "/stall":
                return Task.Delay(TimeSpan.FromDays(1), context.RequestAborted); // Without a timer, the GC would close a full socket.
            case "/bytes":
                return SendBytesAsync(context.Response, int.Parse(context.Request.QueryString.Value![1..], CultureInfo.InvariantCulture));
            case "/count":
                return CountAsync(context);
            case "/copy":
                return context.Request.Body.CopyToAsync(context.Response.Body);
            case "/refuse":
                context.Response.StatusCode = StatusCodes.Status413PayloadTooLarge; // Kestrel then resets the stream of HTTP/2.
                return Task.CompletedTask;
            case "/echo":
                return new WebSocketMiddleware(EchoMessagesAsync, Options.Create(new WebSocketOptions()), NullLoggerFactory.Instance)
                    .Invoke(context);
        }

        IHeaderDictionary answer = context.Response.Headers;
        answer["Got"] = $"{name} {SentTarget.Of(context)}";
        foreach ((string header, StringValues values) in context.Request.Headers)
        {
            answer["Got-" + header] = values;
        }

        if (context.Request.Path == "/auth")
        {
            context.Response.StatusCode = int.Parse(context.Request.Headers["Status"].ToString(), CultureInfo.InvariantCulture);
            (answer["User"], answer.Location) = ("anna", "https://login.example/");
        }

        return Task.CompletedTask;
    }
}
