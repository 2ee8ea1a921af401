using System.Collections.Concurrent;
using System.Net;
using System.Text;
using System.Text.Json;
using Kapell.WebConsole.Cluster;
using Kapell.WebConsole.Http;
using Kapell.WebConsole.Live;
using Kapell.WebConsole.Quorum;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Hosting.Server;
using Microsoft.AspNetCore.Hosting.Server.Features;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.Logging;

namespace Kapell.WebConsole;

/// <summary>The HTTP server of <c>kapell console</c>: it serves the page, its server-sent events and its buttons' commands.</summary>
internal sealed class ConsoleServer : IAsyncDisposable
{
    private const int OrderBytesMax = 4096;
    private readonly WebApplication _application;
    private readonly PageAccess _access = new();
    private readonly PageFiles _files = new();
    private readonly ConsoleParts _parts;
    private readonly TimeProvider _time;
    private readonly ConcurrentDictionary<long, EventStream> _streams = [];
    private long _lastStream;

    private ConsoleServer(ConsoleParts parts, int port, TimeProvider time)
    {
        (_parts, _time) = (parts, time);
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.Logging.ClearProviders();
        builder.WebHost.UseKestrelCore().ConfigureKestrel(k =>
        {
            k.AddServerHeader = false;
            k.Limits.MaxRequestBodySize = OrderBytesMax;
            k.Listen(IPAddress.Loopback, port, static l => l.Protocols = HttpProtocols.Http1);
        });
        _application = builder.Build();
        _application.Run(AnswerAsync);
    }

    /// <summary>The URL of the page, with its one-time token.</summary>
    public string Link { get; private set; } = "";

    /// <param name="port">The loopback port; 0 picks a free one.</param>
    /// <exception cref="IOException">The port is in use.</exception>
    public static async Task<ConsoleServer> StartAsync(ConsoleParts parts, int port, TimeProvider time, CancellationToken cancellation)
    {
        ConsoleServer server = new(parts, port, time);
        await server._application.StartAsync(cancellation);
        string address = server._application.Services.GetService(typeof(IServer)) is IServer kestrel
            ? kestrel.Features.Get<IServerAddressesFeature>()!.Addresses.Single() : ""; // Kestrel always provides both
        server.Link = $"{address}/?token={server._access.Token}";
        return server;
    }

    public ValueTask DisposeAsync() => _application.DisposeAsync();

    private async Task AnswerAsync(HttpContext context)
    {
        HttpRequest request = context.Request;
        SecurityHeaders.Write(context.Response);
        if (!PageAccess.IsLoopback(request.Host) || !PageAccess.IsSameSite(request))
        {
            await SayAsync(context, StatusCodes.Status403Forbidden, "This page answers only this machine's own browser, at 127.0.0.1.");
            return;
        }

        if (request.Query["token"] is [{ } token] && _access.Redeem(token))
        {
            _access.StartSession(context);
            context.Response.Redirect("/");
            return;
        }

        if (!_access.HasSession(request))
        {
            await SayAsync(context, StatusCodes.Status401Unauthorized,
                "This link was used before, or it is not complete. Start kapell console again for a new one.");
            return;
        }

        switch (request.Path.Value)
        {
            case "/events" when HttpMethods.IsGet(request.Method):
                await StreamAsync(context);
                return;
            case "/follow" when HttpMethods.IsPost(request.Method) && _parts.Questions is { } questions:
                await FollowAsync(context, questions);
                return;
            case "/quorum" when HttpMethods.IsPost(request.Method) && _parts.Quorum is { } quorum:
                await OrderAsync(context, quorum);
                return;
            case { } path when HttpMethods.IsGet(request.Method) && _files.Find(path) is { } file:
                context.Response.ContentType = file.Type;
                await context.Response.Body.WriteAsync(file.Body, context.RequestAborted);
                return;
            case { } path when HttpMethods.IsGet(request.Method) && _parts.Questions is { } questions:
                await AskAsync(context, path, questions);
                return;
            default:
                await SayAsync(context, StatusCodes.Status404NotFound, "There is nothing here.");
                return;
        }
    }

    private async Task StreamAsync(HttpContext context)
    {
        long number = Interlocked.Increment(ref _lastStream);
        byte[] about = JsonSerializer.SerializeToUtf8Bytes(
            new About(_parts.Title, _parts.Quorum is not null, _parts.Questions is not null, number), LiveJson.Default.About);
        context.Response.ContentType = "text/event-stream";
        using EventStream stream = _streams[number] = new EventStream(context.Response.Body, _time);
        try
        {
            await stream.RunAsync([new LiveAnswer("about", TimeSpan.MaxValue, _time, _ => ValueTask.FromResult(about)), .. _parts.Live],
                context.RequestAborted);
        }
        finally
        {
            _streams.TryRemove(number, out _);
        }
    }

    private async Task FollowAsync(HttpContext context, ClusterQueries questions)
    {
        FollowOrder? order;
        try
        {
            order = await JsonSerializer.DeserializeAsync(context.Request.Body, LiveJson.Default.FollowOrder, context.RequestAborted);
        }
        catch (JsonException e)
        {
            await SayAsync(context, StatusCodes.Status400BadRequest, $"The queries are not valid JSON: {e.Message}");
            return;
        }

        ILiveView[] answers = [.. (order?.Questions ?? []).OfType<string>().Select(questions.Follow).OfType<ILiveView>()];
        if (answers.Length != order?.Questions?.Count || !_streams.TryGetValue(order.Stream, out EventStream? stream))
        {
            await SayAsync(context, StatusCodes.Status404NotFound, "The query or the event stream is unknown. Load the page again.");
            return;
        }

        stream.Follow(order.Number, answers);
        context.Response.StatusCode = StatusCodes.Status204NoContent;
    }

    private static async Task AskAsync(HttpContext context, string path, ClusterQueries questions)
    {
        byte[]? answer;
        try
        {
            answer = await questions.AnswerAsync(path, context.Request.Query, context.RequestAborted);
        }
        catch (RefusedException e)
        {
            answer = JsonSerializer.SerializeToUtf8Bytes(new OrderAnswer("", e.Message, e.NextStep), LiveJson.Default.OrderAnswer);
        }

        if (answer is null)
        {
            await SayAsync(context, StatusCodes.Status404NotFound, "There is nothing here.");
            return;
        }

        context.Response.ContentType = "application/json";
        await context.Response.Body.WriteAsync(answer, context.RequestAborted);
    }

    private static async Task OrderAsync(HttpContext context, IQuorum quorum)
    {
        OrderAnswer answer;
        try
        {
            QuorumOrder? order = await JsonSerializer.DeserializeAsync(context.Request.Body, QuorumJson.Default.QuorumOrder,
                context.RequestAborted);
            if (order is { Verb: "write", Members: [not null] } or { Verb: "election", Members: [] })
            {
                Replay replay = await quorum.ReplayAsync(order.Members.SingleOrDefault(), context.RequestAborted);
                await context.Response.WriteAsJsonAsync(replay, QuorumJson.Default.Replay, null, context.RequestAborted);
                return;
            }

            answer = order is { Members: not null } && QuorumVerbs.All.Contains(order.Verb)
                ? new OrderAnswer(await quorum.DoAsync(order.Verb, order.Members, context.RequestAborted))
                : new OrderAnswer("", "The page sent a command that this program does not know", "load the page again");
        }
        catch (RefusedException e)
        {
            answer = new OrderAnswer("", e.Message, e.NextStep);
        }
        catch (JsonException e)
        {
            answer = new OrderAnswer("", $"the command is not valid JSON: {e.Message}", "load the page again");
        }

        context.Response.ContentType = "application/json";
        await JsonSerializer.SerializeAsync(context.Response.Body, answer, LiveJson.Default.OrderAnswer, context.RequestAborted);
    }

    private static async Task SayAsync(HttpContext context, int code, string text)
    {
        context.Response.StatusCode = code;
        context.Response.ContentType = "text/plain; charset=utf-8";
        await context.Response.Body.WriteAsync(Encoding.UTF8.GetBytes(text + "\n"), context.RequestAborted);
    }
}
