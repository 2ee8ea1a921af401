using System.Globalization;
using System.Text;
using System.Text.Json;
using Kapell.Story.Answers;
using Kapell.Story.History;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.Logging;

namespace Kapell.Story.Serving;

/// <summary>
/// Serves history queries to the API server on a Unix socket that only its own user can open. The API server proxies its clients' queries,
/// and filters out what they are not authorized to see.
/// </summary>
internal sealed class StoryServer : IAsyncDisposable
{
    private const int QuestionsMax = 2;
    private const int BufferBytes = 64 * 1024;
    private readonly WebApplication _application;
    private readonly SemaphoreSlim _turns = new(QuestionsMax); // a query over a long range is CPU-intensive
    private readonly Historian _historian;
    private readonly HistoryFolder _history;
    private readonly TimeProvider _time;

    private StoryServer(string socket, HistoryFolder history, TimeProvider time)
    {
        (_historian, _history, _time) = (new Historian(history), history, time);
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.Logging.ClearProviders();
        builder.WebHost.UseKestrelCore().ConfigureKestrel(k =>
        {
            k.AddServerHeader = false;
            k.ListenUnixSocket(socket, static l => l.Protocols = HttpProtocols.Http1);
        });
        _application = builder.Build();
        _application.Run(InTurnAsync);
    }

    public static async Task<StoryServer> StartAsync(string socket, HistoryFolder history, TimeProvider time,
        CancellationToken cancellation)
    {
        PrivateFolder.Create(Path.GetDirectoryName(socket)!); // a socket path has a directory
        File.Delete(socket);
        StoryServer server = new(socket, history, time);
        await server._application.StartAsync(cancellation);
        return server;
    }

    public ValueTask DisposeAsync() => _application.DisposeAsync();

    private async Task InTurnAsync(HttpContext context)
    {
        await _turns.WaitAsync(context.RequestAborted);
        try
        {
            await AnswerAsync(context);
        }
        finally
        {
            _turns.Release();
        }
    }

    private async Task AnswerAsync(HttpContext context)
    {
        IQueryCollection query = context.Request.Query;
        string Text(string name) => query[name] is [{ } value, ..] ? value : "";
        long Number(string name, long absent) =>
            long.TryParse(Text(name), NumberStyles.None, CultureInfo.InvariantCulture, out long number) ? number : absent;
        DateTimeOffset Moment(string name, DateTimeOffset absent) => DateTimeOffset.FromUnixTimeMilliseconds(
            Math.Min(Number(name, absent.ToUnixTimeMilliseconds()), DateTimeOffset.MaxValue.ToUnixTimeMilliseconds()));

        Scope scope = new(Text("group"), Text("resource"), Text("namespace"), Text("name"),
            Text("related").Split(',', StringSplitOptions.RemoveEmptyEntries))
        {
            OnlyPeople = Text("people") == "true", WithoutEvents = Text("events") == "false",
        };
        DateTimeOffset now = _time.GetUtcNow();
        context.Response.ContentType = "application/x-ndjson";
        if (_history.Begin is { } begin)
        {
            context.Response.Headers["Kapell-History-Begin"] = begin.ToUnixTimeMilliseconds().ToString(CultureInfo.InvariantCulture);
        }

        BufferedStream body = new(context.Response.Body, BufferBytes); // not disposed: Kestrel owns the response stream
        switch (context.Request.Path.Value)
        {
            case "/writes":
                int limit = (int)Math.Clamp(Number("limit", 500), 1, Historian.ObjectsMax);
                foreach (ObjectWrite write in _historian.Writes(scope, Moment("since", now - TimeSpan.FromDays(7)), Moment("until", now),
                    limit,
                    Text("net") == "true"))
                {
                    await body.WriteAsync(
                        (byte[])[.. JsonSerializer.SerializeToUtf8Bytes(write, StoryJson.Default.ObjectWrite), (byte)'\n'],
                        context.RequestAborted);
                }

                break;
            case "/objects":
                foreach (StoryRecord record in _historian.At(scope, Moment("at", now)))
                {
                    await body.WriteAsync(Encoding.ASCII.GetBytes($"{record.Revision} "), context.RequestAborted);
                    await body.WriteAsync(record.Document, context.RequestAborted);
                    await body.WriteAsync("\n"u8.ToArray(), context.RequestAborted);
                }

                break;
            default:
                context.Response.StatusCode = StatusCodes.Status404NotFound;
                break;
        }

        await body.FlushAsync(context.RequestAborted);
    }
}
