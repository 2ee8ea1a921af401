using System.Globalization;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Component.Ports;
using Kapell.Machinery;

namespace Kapell.ApiServer.History;

/// <summary>The client of the history service, which listens on the local socket of <c>--history-socket</c>.</summary>
internal sealed class HistoryServer(string socket)
{
    /// <summary>The response header with the start of the history, in Unix milliseconds.</summary>
    public const string BeginHeader = "Kapell-History-Begin";

    /// <summary>The response header with the gaps in the queried time range, as a JSON array.</summary>
    public const string GapsHeader = "Kapell-History-Gaps";

    private const string AccountPrefix = "system:serviceaccount:";

    private readonly HttpClient? _http = socket.Length == 0 ? null
        : new HttpClient(LocalSocket.Open(socket)) { BaseAddress = new Uri("http://history/") };

    private readonly Lock _lock = new(); // guards _turns
    private readonly Dictionary<string, (SemaphoreSlim Turn, int Searches)> _turns = new(StringComparer.Ordinal); // by caller

    /// <summary>Returns the start of the history; null before its first snapshot.</summary>
    public static DateTimeOffset? BeginOf(HttpResponseMessage answer) =>
        answer.Headers.TryGetValues(BeginHeader, out IEnumerable<string>? text)
        ? DateTimeOffset.FromUnixTimeMilliseconds(long.Parse(text.First(), CultureInfo.InvariantCulture)) : null;

    public static string TextOf(DateTimeOffset? begin) =>
        begin is null ? "the history has not begun yet" : $"the history begins at {begin:yyyy-MM-dd HH:mm:ss}Z";

    public static IReadOnlyList<(string Cause, string Text)> GapsOf(HttpResponseMessage answer) =>
        !answer.Headers.TryGetValues(GapsHeader, out IEnumerable<string>? json) ? []
            : [.. JsonElement.Parse(json.First()).EnumerateArray().Select(static g => (g.Text("cause"), g.Text("text")))];

    /// <summary>Lists the collections that a query can concern. The history answers from an index, without a search.</summary>
    public async Task<IReadOnlyList<HistoryCollection>> CollectionsAsync(string query, CancellationToken cancellation)
    {
        using HttpResponseMessage answer = await AskAsync("collections" + query, null, cancellation);
        return [.. (await answer.Content.ReadAsStringAsync(cancellation)).Split('\n', StringSplitOptions.RemoveEmptyEntries)
            .Select(static line => JsonElement.Parse(line))
            .Select(static c => new HistoryCollection(c.Text("group"), c.Text("resource"), c.Text("namespace")))];
    }

    /// <summary>
    /// Runs a search after the caller's earlier ones, so that no caller takes all of the history's turns. The service accounts of a
    /// namespace count as one caller, because a tenant can create any number of them.
    /// </summary>
    /// <param name="pathAndQuery">The relative URL, without a leading slash.</param>
    /// <param name="authorize">Returns the result of <see cref="HistoryAccess.DecideAsync"/>.</param>
    /// <exception cref="StatusException">No history is configured, or the history service is unreachable or failed.</exception>
    public async Task<HttpResponseMessage> SearchAsync(UserInfo user, string pathAndQuery, Func<Task<JsonObject>> authorize,
        CancellationToken cancellation)
    {
        string caller = user.Name.StartsWith(AccountPrefix, StringComparison.Ordinal) ? user.Name[..user.Name.LastIndexOf(':')] : user.Name;
        SemaphoreSlim turn = Count(caller, 1);
        try
        {
            await turn.WaitAsync(cancellation);
            try
            {
                return await AskAsync(pathAndQuery, await authorize(), cancellation);
            }
            finally
            {
                turn.Release();
            }
        }
        finally
        {
            Count(caller, -1);
        }
    }

    private SemaphoreSlim Count(string caller, int change)
    {
        lock (_lock)
        {
            (SemaphoreSlim turn, int searches) = _turns.Remove(caller, out (SemaphoreSlim, int) known) ? known : (new SemaphoreSlim(1), 0);
            if (searches + change > 0)
            {
                _turns[caller] = (turn, searches + change);
            }

            return turn;
        }
    }

    private async Task<HttpResponseMessage> AskAsync(string pathAndQuery, JsonObject? access, CancellationToken cancellation)
    {
        if (_http is null)
        {
            throw new StatusException(Status.ServiceUnavailable("this API server has no history: it runs without --history-socket"));
        }

        try
        {
            using HttpRequestMessage request = new(access is null ? HttpMethod.Get : HttpMethod.Post,
                new Uri(pathAndQuery, UriKind.Relative));
            request.Content = access is null ? null : new ByteArrayContent(JsonBytes.Of(access));
            HttpResponseMessage answer = await _http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, cancellation);
            if (answer.IsSuccessStatusCode)
            {
                return answer;
            }

            answer.Dispose();
            throw new StatusException(Status.InternalError($"the history could not answer: HTTP {(int)answer.StatusCode}"));
        }
        catch (HttpRequestException e)
        {
            throw new StatusException(Status.ServiceUnavailable($"the history does not answer: {e.GetBaseException().Message}"));
        }
    }
}
