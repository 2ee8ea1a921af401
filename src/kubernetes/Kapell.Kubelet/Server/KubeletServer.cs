using System.Net;
using System.Runtime.Versioning;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json.Nodes;
using Grpc.Core;
using Kapell.Client.Certificates;
using Kapell.Component.Access;
using Kapell.Kubelet.Cri;
using Kapell.Kubelet.LocalPath;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Node;
using Kapell.Kubelet.Pods;
using Kapell.Machinery;
using Kapell.Transport.Sockets;
using Kapell.Transport.Tls;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Https;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace Kapell.Kubelet.Server;

/// <summary>
/// The kubelet's HTTPS server: logs, exec, attach, port-forward, health and metrics, for authenticated and authorized clients.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class KubeletServer : IAsyncDisposable
{
    private const int HeaderBytesMax = 1 << 20; // the default of Go's HTTP server
    private readonly KubeletOptions _options;
    private readonly NodeAgent _agent;
    private readonly TimeProvider _time;
    private readonly TokenAuthenticator _authenticator;
    private readonly KubeletAuthorizer _authorizer;
    private readonly ContainerLogs _logs;
    private readonly VolumeEndpoint _volumes;
    private readonly CopyEndpoint _copies;
    private readonly KeptEndpoint _kept;

    /// <summary>The mount point of the volumes at the start. Below it, there may be old folders of the same names.</summary>
    private readonly VolumesDisk _volumesDisk;
    private readonly StreamEndpoints _streams;
    private readonly StatsEndpoints _stats;
    private readonly ILogger _log;
    private readonly WebApplication _app;
    private readonly ClientHandshake? _handshake;
    private readonly ServerExtras _extras;

    public KubeletServer(KubeletOptions options, PodServices services, CriClient cri, NodeAgent agent, TimeProvider time,
        ILoggerFactory logs, ServerExtras? extras = null)
    {
        _options = options;
        _extras = extras ?? new ServerExtras();
        _agent = agent;
        _time = time;
        _log = logs.CreateLogger("Kapell.Kubelet.Server");
        _authorizer = new KubeletAuthorizer(services.Client, options, time);
        _volumes = new VolumeEndpoint(options.LocalPathDir, options.NodeName, services.Client, services.Freezer, time);
        _volumesDisk = new VolumesDisk(options.LocalPathDir);
        _kept = new KeptEndpoint(new DeletedVolumes(options.LocalPathDir));
        _copies = new CopyEndpoint(options.LocalPathDir, services.Freezer, time);
        _logs = new ContainerLogs(services.Reader, options, time);
        _streams = new StreamEndpoints(cri, services.Reader, options, time);
        _stats = new StatsEndpoints(new UsageReader(cri, services, () => agent.Pods), new NodeReadings(services, () => agent.Running),
            services, _extras);
        _authenticator = new TokenAuthenticator(services.Client, options.AnonymousAuth, time) { KeepFor = options.KeepTokens };
        if (options.ClientCaFile.Length > 0)
        {
            X509Certificate2Collection authorities = [];
            authorities.ImportFromPemFile(options.ClientCaFile);
            _handshake = new ClientHandshake(new ClientCertificateCheck(authorities, time), fault => Log.CertificateRefused(_log, fault));
        }

        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.Services.AddSingleton(logs);
        builder.WebHost.UseKestrelCore().UseKestrelHttpsConfiguration().ConfigureKestrel(Configure);
        TcpKeepAlive.AddTo(builder.Services);
        _app = builder.Build();
        _app.Run(HandleAsync);
    }

    /// <returns>The HTTPS port: the configured one, or the one assigned if that was 0.</returns>
    public async Task<int> StartAsync(CancellationToken cancellation)
    {
        try
        {
            if (_options.Serves || _options.ReadOnlyPort > 0)
            {
                await _app.StartAsync(cancellation);
            }

            return _options.Serves ? new Uri(_app.Urls.Last()).Port : _options.Port;
        }
        catch (IOException e)
        {
            throw new KubeletStartException($"cannot serve on {_options.Address}:{_options.Port}: {e.Message}; choose another with --port");
        }
    }

    public async ValueTask DisposeAsync()
    {
        using CancellationTokenSource soon = new(TimeSpan.FromSeconds(2), _time);
        await _app.StopAsync(soon.Token);
        await _app.DisposeAsync();
        _stats.Dispose();
    }

    private void Configure(KestrelServerOptions kestrel)
    {
        kestrel.AddServerHeader = false;
        kestrel.Limits.MaxRequestLineSize = HeaderBytesMax; // An exec command is passed in the URL.
        kestrel.Limits.MaxRequestHeadersTotalSize = HeaderBytesMax;
        kestrel.Limits.MaxRequestBodySize = null; // exec streams have no length.
        kestrel.Limits.MinRequestBodyDataRate = null;
        kestrel.Limits.MinResponseDataRate = null;
        if (_options.ReadOnlyPort > 0)
        {
            kestrel.Listen(IPAddress.Parse(_options.Address), _options.ReadOnlyPort, static l => l.Protocols = HttpProtocols.Http1);
        }

        if (!_options.Serves)
        {
            return;
        }

        CertificateFile? files = _options.TlsCertFile.Length > 0 ? new(_options.TlsCertFile, _options.TlsKeyFile) : null;
        X509Certificate2 own = files?.Current
            ?? SelfSigned.Make($"{_options.NodeName}@kubelet", [_options.NodeName, .. _options.NodeIps], _time.GetUtcNow());
        kestrel.Listen(IPAddress.Parse(_options.Address), _options.Port, listen =>
        {
            listen.Protocols = HttpProtocols.Http1; // Upgrades to SPDY and WebSocket are HTTP/1.1.
            listen.UseHttps(https =>
            {
                if (_extras.Serving is not { } serving)
                {
                    https.ServerCertificate = own;
                }
                else
                {
                    https.ServerCertificateSelector = (_, _) => serving.Current;
                }

                https.HandshakeTimeout = ServerTlsRules.HandshakeMax;
                https.ClientCertificateMode = ClientCertificateMode.NoCertificate;
                https.SslProtocols = _options.Tls.Protocols;
                https.OnAuthenticate = (connection, handshake) =>
                {
                    if (files is not null && _extras.Serving is null)
                    {
                        handshake.ServerCertificateContext = files.Chain;
                    }

                    _options.Tls.ApplyTo(handshake);
                    _handshake?.Accept(connection, handshake);
                };
            });
        });
    }

    private async Task HandleAsync(HttpContext context)
    {
        try
        {
            string path = context.Request.Path.Value ?? "/";
            string[] parts = path.Split('/', StringSplitOptions.RemoveEmptyEntries);
            if (!context.Request.IsHttps)
            {
                await RouteReadOnlyAsync(context, parts);
                return;
            }

            ClientIdentity? who = await _authenticator.FindAsync(
                _handshake?.Good(context.Features.Get<CallerCertificate>()),
                _options.AcceptsTokens ? context.Request.Headers.Authorization.ToString() : "", context.RequestAborted);
            if (who is null)
            {
                await TextAsync(context, 401, "Unauthorized");
                return;
            }

            if (await _authorizer.RefusalAsync(who, context.Request.Method, path, context.RequestAborted) is { } refusal)
            {
                await TextAsync(context, 403, refusal);
                return;
            }

            await RouteAsync(context, parts);
        }
        catch (OperationCanceledException) when (context.RequestAborted.IsCancellationRequested)
        {
            // The client disconnected.
        }
        catch (Exception e)
        {
            Log.TaskFailed(_log, context.Request.Path, Log.Text(e));
            if (!context.Response.HasStarted)
            {
                await TextAsync(context, 500, e is RpcException rpc ? CriClient.Text(rpc) : e.Message);
            }
        }
    }

    private Task RouteAsync(HttpContext context, string[] path) => path switch
    {
        ["containerLogs" or "exec" or "attach" or "portForward" or "runningpods" or "configz" or "localVolumes", ..]
            when !_options.ServesDebugging => TextAsync(context, 405, "Debug endpoints are disabled."),
        ["configz" or "flagz" or "statusz"]
            when _extras.Pages?.Answer("/" + path[0], context.Request.Headers.Accept.ToString()) is { } page =>
            TextAsync(context, page.Code, page.Body, page.Type),
        ["containerLogs", string ns, string pod, string container] => LogsAsync(context, ns, pod, container),
        ["exec" or "attach", string ns, string pod, string container] => StreamAsync(context, path[0], ns, pod, container),
        ["exec" or "attach", string ns, string pod, _, string container] => StreamAsync(context, path[0], ns, pod, container),
        ["portForward", string ns, string pod] => StreamAsync(context, path[0], ns, pod, ""),
        ["portForward", string ns, string pod, _] => StreamAsync(context, path[0], ns, pod, ""),
        ["runningpods"] => PodsAsync(context),
        ["localVolumes", ..] when _volumesDisk.WhyGone() is { } gone => TextAsync(context, 503,
            $"{gone} there. If that disk is lost, run kapell down on the node, and then kapell remove"),
        ["localVolumes", DeletedVolumes.FolderName] when _options.LocalPathDir.Length > 0 => _kept.ListAsync(context),
        ["localVolumes", DeletedVolumes.FolderName, string name] when _options.LocalPathDir.Length > 0 => _kept.SendAsync(context, name),
        ["localVolumes", string volume] when _options.LocalPathDir.Length > 0 => _volumes.ServeAsync(context, volume),
        ["localVolumes", string volume, "usage"] when _options.LocalPathDir.Length > 0 => _volumes.UsageAsync(context, volume),
        ["localVolumes", string volume, "companions"] when _options.LocalPathDir.Length > 0 => _copies.CompanionsAsync(context, volume),
        ["localVolumes", string volumes, "copy"] when _options.LocalPathDir.Length > 0 => _copies.CopyAsync(context, volumes.Split(',')),
        ["localVolumes", string volumes, "replacement"] when _options.LocalPathDir.Length > 0 =>
            _volumes.ReplaceAsync(context, volumes.Split(',')),
        _ => RouteReadOnlyAsync(context, path),
    };

    private Task RouteReadOnlyAsync(HttpContext context, string[] path) => path switch
    {
        ["healthz" or "livez" or "readyz", ..] => TextAsync(context, 200, "ok"),
        ["pods"] => PodsAsync(context),
        ["stats", "summary"] => _stats.SummaryAsync(context),
        ["metrics"] => _stats.KubeletAsync(context),
        ["metrics", "probes"] => _stats.ProbesAsync(context),
        ["metrics", "resource"] => _stats.ResourceAsync(context),
        ["metrics", "cadvisor"] => _stats.CadvisorAsync(context),
        _ => TextAsync(context, 404, "404 page not found"),
    };

    private async Task LogsAsync(HttpContext context, string ns, string podName, string container)
    {
        if (_agent.Find(ns, podName) is not { } pod)
        {
            await TextAsync(context, 404, $"pod \"{podName}\" does not exist");
            return;
        }

        await _logs.ServeAsync(context, pod, container);
    }

    private async Task StreamAsync(HttpContext context, string kind, string ns, string podName, string container)
    {
        if (_agent.Find(ns, podName) is not { } pod)
        {
            await TextAsync(context, 404, "pod does not exist");
            return;
        }

        await _streams.ServeAsync(context, kind, pod, container);
    }

    private Task PodsAsync(HttpContext context)
    {
        JsonArray items = [];
        foreach (Pod pod in _agent.Pods)
        {
            items.Add((JsonNode)pod.Object.ToNode());
        }

        JsonObject list = new() { ["kind"] = "PodList", ["apiVersion"] = "v1", ["metadata"] = new JsonObject(), ["items"] = items };
        
        context.Response.ContentType = "application/json";
        return context.Response.Body.WriteAsync(JsonBytes.Of(list), context.RequestAborted).AsTask();
    }

    internal static async Task TextAsync(HttpContext context, int code, string text, string type = "text/plain; charset=utf-8")
    {
        byte[] body = Encoding.UTF8.GetBytes(text);
        context.Response.StatusCode = code;
        context.Response.ContentType = type;
        context.Response.ContentLength = body.Length;
        await context.Response.Body.WriteAsync(body, context.RequestAborted);
    }
}
