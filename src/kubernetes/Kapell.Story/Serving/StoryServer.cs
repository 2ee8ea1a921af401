using System.Globalization;
using System.Text;
using System.Text.Json;
using Kapell.Story.Answers;
using Kapell.Story.History;
using Kapell.Story.Watching;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.Logging;

namespace Kapell.Story.Serving;

/// <summary>
/// Serves history queries to the API server on a Unix socket that only its own user can open. The API server first gets
/// <c>/collections</c> and authorizes them, then posts a query with the resulting <see cref="Access"/>.
/// </summary>
internal sealed class StoryServer : IAsyncDisposable
{
    /// <summary>The response header with the start of the history, in Unix milliseconds. Missing before the first snapshot.</summary>
    public const string BeginHeader = "Kapell-History-Begin";

    /// <summary>The response header with the gaps in the queried time range, as a JSON array.</summary>
    public const string GapsHeader = "Kapell-History-Gaps";

    private const int QuestionsMax = 2;
    private const int BufferBytes = 64 * 1024;
    private static readonly byte[] LineEnd = [(byte)'\n'];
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
        _application.Run(AnswerAsync);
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
            OnlyPeople = Text("people") == "true", WithoutEvents = Text("events") == "false", Cancellation = context.RequestAborted,
            Access = !HttpMethods.IsPost(context.Request.Method) ? null
                : await JsonSerializer.DeserializeAsync(context.Request.Body, StoryJson.Default.Access, context.RequestAborted),
        };
        DateTimeOffset now = _time.GetUtcNow(), since = Moment("since", DateTimeOffset.UnixEpoch), until = Moment("until", now);
        IEnumerable<byte[]> lines;
        switch (context.Request.Path.Value)
        {
            case "/collections":
                lines = _history.Collections
                    .Where(c => (scope.Resource.Length == 0 || (c.Group == scope.Group && c.Resource == scope.Resource))
                        && (scope.Namespace.Length == 0 || c.Namespace == scope.Namespace))
                    .Select(static c => JsonSerializer.SerializeToUtf8Bytes(c, StoryJson.Default.ObjectCollection));
                break;
            case "/writes":
                int limit = (int)Math.Clamp(Number("limit", 500), 1, Historian.ObjectsMax);
                lines = (await SearchAsync(scope, () => _historian.Writes(scope, since, until, limit, Text("net") == "true")))
                    .Select(static w => JsonSerializer.SerializeToUtf8Bytes(w, StoryJson.Default.ObjectWrite));
                TellCoverage(context.Response, scope, since, until);
                break;
            case "/objects":
                DateTimeOffset moment = Moment("at", now);
                lines = (await SearchAsync(scope, () => _historian.At(scope, moment)))
                    .Select(static r => (byte[])[.. Encoding.ASCII.GetBytes($"{r.Revision} "), .. r.Document.Span]);
                TellCoverage(context.Response, scope, moment, moment);
                break;
            default:
                context.Response.StatusCode = StatusCodes.Status404NotFound;
                return;
        }

        context.Response.ContentType = "application/x-ndjson";
        BufferedStream body = new(context.Response.Body, BufferBytes); // not disposed: Kestrel owns the response stream
        foreach (byte[] line in lines)
        {
            await body.WriteAsync(line, context.RequestAborted);
            await body.WriteAsync(LineEnd, context.RequestAborted);
        }

        await body.FlushAsync(context.RequestAborted);
    }

    /// <summary>Searches in one of the turns. A caller without permissions needs none, and a slow reader holds none.</summary>
    private async Task<IReadOnlyList<T>> SearchAsync<T>(Scope scope, Func<IReadOnlyList<T>> search)
    {
        if (scope.Access is { Grants.Count: 0 })
        {
            return [];
        }

        await _turns.WaitAsync(scope.Cancellation);
        try
        {
            return search();
        }
        finally
        {
            _turns.Release();
        }
    }

    /// <summary>Sets the headers that say what the history does not know. Called after the search, which finds damaged blocks.</summary>
    private void TellCoverage(HttpResponse response, Scope scope, DateTimeOffset since, DateTimeOffset until)
    {
        if (_history.Begin is { } begin)
        {
            response.Headers[BeginHeader] = begin.ToUnixTimeMilliseconds().ToString(CultureInfo.InvariantCulture);
            since = since > begin ? since : begin;
        }

        List<Gap> gaps = [.. _history.Gaps.Between(since, until, scope.Group, scope.Resource)];
        if (WatchedResource.OmissionOf(scope.Group, scope.Resource, scope.Namespace) is { } omission)
        {
            gaps.Insert(0, omission);
        }

        if (gaps.Count > 0)
        {
            response.Headers[GapsHeader] = JsonSerializer.Serialize(gaps, StoryJson.Default.IReadOnlyListGap);
        }
    }
}
