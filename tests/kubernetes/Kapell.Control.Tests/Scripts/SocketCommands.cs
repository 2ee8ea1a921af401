using System.Net;
using System.Net.WebSockets;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Kubelet.Cri;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Probing;
using Kapell.Machinery;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Server.Kestrel.Core;

namespace Kapell.Control.Tests.Scripts;

/// <summary>The script commands that use loopback ports: a client of the kubelet, and a server that components can call.</summary>
internal sealed class SocketCommands(Stage stage, NodeCommands node) : IDisposable
{
    private readonly Dictionary<string, JsonObject> _pages = [];
    private readonly Lazy<HttpClient> _client = new(static () => new HttpClient(new SocketsHttpHandler
    {
#pragma warning disable CA5359 // The kubelet's certificate is self-signed.
        SslOptions = { RemoteCertificateValidationCallback = static (_, _, _, _) => true }, UseProxy = false,
#pragma warning restore CA5359
    }));

    private WebApplication? _server;

    public void Register()
    {
        stage.Commands["http"] = line =>
        {
            stage.Until(() => node.Port > 0);
            stage.Print(node.Clocks(stage.Await(() => AskKubeletAsync(stage.Notation.Read(line).Split(' ')))));
        };
        stage.Commands["serve"] = _ => _server = stage.Await(ServeAsync);

        // page PATH {code, body, headers}: sets the server's response. After a 101 the server echoes its input.
        stage.Commands["page"] = line => _pages[Flow.Split(line).Word] = Flow.Read(Flow.Split(line).Tail);
        stage.Commands["probe"] = text => stage.Print(stage.Await(() => ProbeAsync(Flow.Read(text))));
    }

    public void Dispose()
    {
        if (_client.IsValueCreated)
        {
            _client.Value.Dispose();
        }

        stage.Stop();
        stage.Await(async () =>
        {
            await (_server?.DisposeAsync() ?? ValueTask.CompletedTask);
            return true;
        });
    }

    /// <summary>Serves pages on <c>$PORT</c>, gRPC pages on <c>$GRPC</c>, and the API server for the file <c>kubeconfig</c>.</summary>
    private async Task<WebApplication> ServeAsync()
    {
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        List<ListenOptions> ports = [];
        builder.WebHost.UseKestrelCore().ConfigureKestrel(kestrel =>
        {
            kestrel.Listen(IPAddress.Loopback, 0, ports.Add);
            kestrel.Listen(IPAddress.Loopback, 0, ports.Add);
            (ports[0].Protocols, ports[1].Protocols) = (HttpProtocols.Http1, HttpProtocols.Http2);
        });
        WebApplication server = builder.Build();
        server.Run(context =>
            _pages.TryGetValue(context.Request.Path.Value!, out JsonObject? page) ? PageAsync(context, page) : ApiAsync(context));
        await server.StartAsync();
        (stage.Notation.Macros["PORT"], stage.Notation.Macros["GRPC"]) = ($"{ports[0].IPEndPoint!.Port}", $"{ports[1].IPEndPoint!.Port}");
        await File.WriteAllTextAsync(Path.Combine(stage.Folder, "kubeconfig"),
            "{apiVersion: v1, kind: Config, current-context: a, contexts: [{name: a, context: {cluster: a, user: a}}], users: [{name: a, "
                + $"user: {{token: admin}}}}], clusters: [{{name: a, cluster: {{server: 'http://{ports[0].IPEndPoint}'}}}}]}}");
        return server;
    }

    private Task ApiAsync(HttpContext context)
    {
        TaskCompletionSource<Task> begun = new(TaskCreationOptions.RunContinuationsAsynchronously);
        stage.Server.Loop.Post(_ => begun.SetResult(stage.Server.HandleAsync(context)), null);
        return begun.Task.Unwrap();
    }

    private async Task PageAsync(HttpContext context, JsonObject page)
    {
        HttpRequest request = context.Request;
        JsonObject seen = new(request.Headers.Where(static h => h.Key is not ("Content-Length" or "User-Agent" or "grpc-accept-encoding"))
            .OrderBy(static h => h.Key, StringComparer.Ordinal)
            .Select(static h => KeyValuePair.Create(h.Key, (JsonNode?)h.Value.ToString())));
        if (request.ContentType is { } type)
        {
            using StreamReader reader = new(request.Body, Encoding.Latin1);
            string body = await reader.ReadToEndAsync();
            seen["body"] = type == "application/json" ? Brief(JsonNode.Parse(body)) : Uri.EscapeDataString(body);
        }

        stage.Journal.Document($"page {request.Method} {request.Path}", seen);
        foreach ((string name, string value) in page.TextMap("headers"))
        {
            context.Response.Headers[name] = value;
        }

        if (page.Long("code") == StatusCodes.Status101SwitchingProtocols)
        {
            await using Stream stream = await context.Features.GetRequiredFeature<IHttpUpgradeFeature>().UpgradeAsync();
            byte[] bytes = new byte[4];
            await stream.ReadExactlyAsync(bytes);
            await stream.WriteAsync(bytes);
            return;
        }

        byte[] answer = page.Has("hex") ? Convert.FromHexString(page.Text("hex"))
            : Encoding.UTF8.GetBytes(page["body"].AsText() ?? page["body"]?.ToJsonString() ?? "");
        (context.Response.StatusCode, context.Response.ContentLength) = ((int)page.Long("code", 200), answer.Length);
        await context.Response.Body.WriteAsync(answer);
        if (page.Has("hex"))
        {
            context.Response.AppendTrailer("grpc-status", "0");
        }
    }

    /// <summary>Replaces the API objects in a document by their names.</summary>
    private static JsonNode? Brief(JsonNode? node) => node switch
    {
        JsonObject o when o.Object("metadata").Has("name") => "object " + o.Object("metadata").Text("name"),
        JsonObject o => new JsonObject(o.Select(static p => KeyValuePair.Create(p.Key, Brief(p.Value)))),
        JsonArray list => new JsonArray([.. list.Select(Brief)]),
        _ => node?.DeepClone(),
    };

    /// <summary>Sends a request to the kubelet's port.</summary>
    /// <param name="words">METHOD PATH, headers as NAME:VALUE, and <c>|</c> with patterns for the lines to show.</param>
    private async Task<string> AskKubeletAsync(string[] words)
    {
        using HttpRequestMessage request = new(new HttpMethod(words[0]), $"https://127.0.0.1:{node.Port}{words[1]}");
        foreach (string[] header in words[2..].TakeWhile(static w => w != "|").Select(static w => w.Split(':', 2)))
        {
            request.Headers.TryAddWithoutValidation(header[0], header[0] == "Authorization" ? "Bearer " + header[1] : header[1]);
        }

        using HttpResponseMessage answer = await _client.Value.SendAsync(request, HttpCompletionOption.ResponseHeadersRead);
        string head = string.Join(' ', answer.Headers.Concat(answer.Content.Headers)
            .Where(static h => h.Key is not ("Date" or "Content-Length" or "Transfer-Encoding"))
            .Select(static h => $"{h.Key}={string.Join(',', h.Value)}").Order(StringComparer.Ordinal).Prepend($"{(int)answer.StatusCode}"));
        if (answer.StatusCode == HttpStatusCode.SwitchingProtocols)
        {
            await using Stream stream = await answer.Content.ReadAsStreamAsync();
            return $"{head}\n{await EchoAsync(stream, head.Contains("=SPDY/3.1+", StringComparison.Ordinal))}";
        }

        string body = await answer.Content.ReadAsStringAsync();
        string[] patterns = [.. words.SkipWhile(static w => w != "|").Skip(1)];
        body = body.StartsWith('{') ? Flow.Write(Brief(JsonNode.Parse(body))) : body;
        return string.Join('\n', body.Split('\n').Where(l => patterns.Length == 0 || patterns.Any(p => Flow.Fits(p, l))).Prepend(head));
    }

    /// <summary>Sends four bytes, and reads until the other side closes.</summary>
    private static async Task<string> EchoAsync(Stream stream, bool inMessages)
    {
        if (!inMessages)
        {
            await stream.WriteAsync("ping"u8.ToArray());
            using StreamReader reader = new(stream);
            return await reader.ReadToEndAsync();
        }

        using WebSocket socket = WebSocket.CreateFromStream(stream, new WebSocketCreationOptions());
        await socket.SendAsync("ping"u8.ToArray(), WebSocketMessageType.Binary, endOfMessage: true, CancellationToken.None);
        byte[] bytes = new byte[100];
        WebSocketReceiveResult got = await socket.ReceiveAsync(bytes, CancellationToken.None);
        WebSocketReceiveResult end = await socket.ReceiveAsync(new byte[100], CancellationToken.None);
        await socket.CloseOutputAsync(WebSocketCloseStatus.NormalClosure, "", CancellationToken.None);
        return $"{got.MessageType} {Encoding.ASCII.GetString(bytes, 0, got.Count)} last={got.EndOfMessage}, {end.CloseStatus} "
            + $"'{end.CloseStatusDescription}'";
    }

    /// <summary>Runs a real probe against loopback. The document also serves as the container, to resolve named ports.</summary>
    private async Task<string> ProbeAsync(JsonObject probe)
    {
        using CriClient cri = node.Node.Connect(null!, stage.Time);
        Handlers handlers = new(cri, stage.Time);
        System.Text.Json.JsonElement json = KubeObject.From(probe).Root;
        return (await handlers.RunAsync(probe.Bool("hook") ? HandlerUse.Hook : HandlerUse.Probe, json,
            new ContainerSpec(json, ContainerKind.Regular), "", "127.0.0.1", TimeSpan.FromSeconds(1), CancellationToken.None)).ToString();
    }
}
