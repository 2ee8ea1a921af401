using System.Collections.Concurrent;
using System.Globalization;
using System.IO.Pipelines;
using System.Net;
using System.Net.Sockets;
using System.Text.Json.Nodes;
using Kapell.Consul.Text;
using Kapell.Transport.Polling;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace Kapell.Consul.Http;

/// <summary>Serves the API over HTTP or HTTPS.</summary>
/// <param name="isIndented">True indents all JSON, as an agent with <c>-dev</c> does.</param>
internal sealed class ApiPort(IPortRules rules, bool isIndented, TimeProvider time, ILogger log) : IAsyncDisposable
{
    private const int LineBytesMax = 32 << 10, Backlog = 4096;
    private static readonly TimeSpan DrainTimeout = TimeSpan.FromMilliseconds(300), LeaveReplyTimeout = TimeSpan.FromSeconds(30);
    private readonly ConcurrentDictionary<HttpResponse, Task> _leaveReplies = []; // each task completes when its reply has been sent
    private readonly PolledSockets _sockets = new(time);
    private WebApplication? _application;

    /// <summary>The path of the <see cref="WebPage"/>; null serves none.</summary>
    public string? PageRoot { get; init; }

    /// <summary>The limit of a request's line, and of its headers; null for 32 KiB. At most 1 MiB.</summary>
    public int? HeaderBytesMax { get; init; }

    /// <summary>Gets each call with the status of its reply.</summary>
    public Action<Call, int>? Finished { get; init; }

    /// <summary>The headers of every response.</summary>
    public (string Name, string Value)[] Headers { get; init; } = [];

    /// <exception cref="IOException">An address is in use, or is not this machine's.</exception>
    public async Task OpenAsync(IReadOnlyList<EndPoint> addresses, PortTls? tls, ConnectionLimit? limit, CancellationToken cancellation)
    {
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(
            new WebApplicationOptions { ContentRootPath = AppContext.BaseDirectory });
        builder.Logging.ClearProviders();
        builder.Services.AddSingleton<IHostLifetime, CommandLifetime>();

        // A request stays on the pool thread that read it, which saves two hops.
        builder.WebHost.UseSockets(static s => (s.Backlog, s.UnsafePreferInlineScheduling) = (Backlog, true));
        builder.WebHost.UseKestrelCore().UseKestrelHttpsConfiguration().ConfigureKestrel(k =>
        {
            (k.AddServerHeader, k.Limits.MaxRequestBodySize) = (false, null);
            k.Limits.MaxRequestLineSize = k.Limits.MaxRequestHeadersTotalSize = HeaderBytesMax ?? LineBytesMax;
            foreach (EndPoint address in addresses)
            {
                k.Listen(address, listener =>
                {
                    listener.Protocols = tls is null ? HttpProtocols.Http1 : HttpProtocols.Http1AndHttp2;
                    if (limit is not null && address is IPEndPoint)
                    {
                        listener.Use(limit.Guard);
                    }

                    tls?.AddTo(listener, time, log);
                });
            }
        });
        if (tls is null && addresses.All(static a => a is IPEndPoint)) // Checking a client's certificate may block.
        {
            _sockets.AddTo(builder.Services, CancellationToken.None);
        }

        _application = builder.Build();
        _application.Run(ServeAsync);
        try
        {
            await _application.StartAsync(cancellation);
        }
        catch (Exception e) when (e is SocketException or IOException)
        {
            throw new IOException($"cannot listen on {string.Join(", ", addresses)}: {e.GetBaseException().Message}", e);
        }
    }

    public async ValueTask DisposeAsync()
    {
        if (_application is not null)
        {
            await Task.WhenAll(_leaveReplies.Values).WaitAsync(LeaveReplyTimeout, time)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            using CancellationTokenSource drained = new(DrainTimeout, time);
            await _application.StopAsync(drained.Token);
            await _application.DisposeAsync();
        }

        _sockets.Dispose();
    }

    /// <summary>Returns the token of a request: from the parameter, X-Consul-Token or a bearer header. Null if it has none.</summary>
    public static string? TokenOf(Call call, IHeaderDictionary headers)
    {
        if (call["token"] is { Length: > 0 } parameter)
        {
            return parameter;
        }

        if (headers["X-Consul-Token"] is [{ Length: > 0 } header, ..])
        {
            return header;
        }

        const string Scheme = "Bearer ";
        return headers.Authorization is [{ } bearer, ..] && bearer.StartsWith(Scheme, StringComparison.OrdinalIgnoreCase)
            ? bearer[Scheme.Length..].Trim() : null;
    }

    private static async Task<byte[]> ReadBodyAsync(HttpRequest request, int bytesMax, string setting)
    {
        for (long length = request.ContentLength ?? 0; length <= bytesMax;)
        {
            ReadResult read = await request.BodyReader.ReadAsync();
            length = Math.Max(length, read.Buffer.Length);
            byte[]? body = read.IsCompleted && length <= bytesMax ? System.Buffers.BuffersExtensions.ToArray(read.Buffer) : null;
            request.BodyReader.AdvanceTo(body is null ? read.Buffer.Start : read.Buffer.End, read.Buffer.End);
            if (body is not null)
            {
                return body;
            }
        }

        throw new ConsulException($"Request body({request.ContentLength ?? bytesMax + 1} bytes) too large, max size: {bytesMax} bytes."
            + (setting.Length > 0 ? $" See https://www.consul.io/docs/agent/options.html#{setting}." : ""), 413);
    }

    /// <summary>Returns the path without empty and dot segments, to which Go's router redirects; null if it has none.</summary>
    private static string? Cleaned(string path)
    {
        if (!path.Contains("//", StringComparison.Ordinal) && !path.Contains("/.", StringComparison.Ordinal))
        {
            return null;
        }

        List<string> segments = [];
        foreach (string segment in path.Split('/').Where(static s => s is not ("" or ".")))
        {
            segments = segment == ".." ? segments[..Math.Max(0, segments.Count - 1)] : [.. segments, segment];
        }

        string clean = "/" + string.Join('/', segments) + (path.EndsWith('/') && segments.Count > 0 ? "/" : "");
        return clean == path ? null : string.Join('/', clean.Split('/').Select(Uri.EscapeDataString));
    }

    private async Task ServeAsync(HttpContext context)
    {
        foreach ((string name, string value) in Headers)
        {
            context.Response.Headers[name] = value;
        }

        string target = context.Features.GetRequiredFeature<IHttpRequestFeature>().RawTarget;
        Call? call = target.StartsWith(Call.Root, StringComparison.Ordinal) ? new Call(context.Request.Method, target[Call.Root.Length..])
            : null;
        if (call is null && PageRoot is not null && await WebPage.TryServeAsync(context, PageRoot))
        {
            return;
        }

        Reply reply;
        try
        {
            reply = call switch
            {
                null when target == "/" => Reply.OfText(200, "Consul Agent"),
                null => Reply.NotFound,
                _ => await AnswerAsync(call, context),
            };
        }
        catch (ConsulException e)
        {
            reply = Reply.OfText(e.Status, e.Message);
        }
        catch (Exception e) when (e is not (OperationCanceledException or IOException))
        {
            Log.Crashed(log, e, $"{call!.Method} {call.Path.Split('/')[0]}"); // The rest of the path may be a secret.
            reply = Reply.OfText(500, "internal error; the agent's log has the cause");
        }

        if (call is not null)
        {
            Finished?.Invoke(call, reply.Status);
        }

        HttpResponse response = context.Response;
        if (reply.Follow is { } follow)
        {
            response.ContentType = reply.ContentType;
            await follow(response.Body, context.RequestAborted);
            return;
        }

        byte[] body = reply.ContentType == Reply.JsonType && (isIndented || call?.Has("pretty") == true)
            ? Json.Bytes(JsonNode.Parse(reply.Body), isIndented: true) : reply.Body;
        (response.StatusCode, response.ContentType, response.ContentLength) = (reply.Status, reply.ContentType, body.Length);
        if (reply.Index > 0)
        {
            response.Headers["X-Consul-Index"] = reply.Index.ToString(CultureInfo.InvariantCulture);
        }

        foreach ((string name, string value) in reply.Headers)
        {
            response.Headers[name] = value;
        }

        await response.BodyWriter.WriteAsync(body);
    }

    private async ValueTask<Reply> AnswerAsync(Call call, HttpContext context)
    {
        if (Cleaned(Call.Root + call.Path) is { } clean)
        {
            return Reply.Empty with { Status = 301, Headers = [("Location", clean + context.Request.QueryString)] };
        }

        // Only a call that may wait pays for a cancellation token. A write goes on when its client leaves.
        call = rules.Admit(call, context);
        CancellationToken cancellation = call.Has("index") || call.Has("hash") ? context.RequestAborted : default;
        if (call.Method != "GET")
        {
            (int bytesMax, string setting) = await rules.LimitAsync(call, cancellation);
            call = call with { Body = await ReadBodyAsync(context.Request, bytesMax, setting) };
        }

        if (!IsQuick(call))
        {
            await PolledSockets.LeaveLoop();
        }

        if (call.Path == "agent/leave")
        {
            StayOpenFor(context.Response);
        }

        return await rules.HandleAsync(call, cancellation);
    }

    /// <summary>Delays the port's closing until a reply has been sent. The reply to leave is ready only as the agent ends.</summary>
    private void StayOpenFor(HttpResponse response)
    {
        TaskCompletionSource sent = new(TaskCreationOptions.RunContinuationsAsynchronously);
        _leaveReplies[response] = sent.Task;
        response.OnCompleted(() =>
        {
            _leaveReplies.TryRemove(response, out _);
            sent.SetResult();
            return Task.CompletedTask;
        });
    }

    /// <summary>True for a call about one key. Other calls may write files, run filters or read whole tables.</summary>
    private static bool IsQuick(Call call) =>
        call.Path.StartsWith("kv/", StringComparison.Ordinal) && !call.Has("recurse") && !call.Has("keys");

    /// <summary>Leaves the process's signals to the command.</summary>
    private sealed class CommandLifetime : IHostLifetime
    {
        public Task WaitForStartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
