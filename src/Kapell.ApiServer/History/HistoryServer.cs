using Kapell.Component.Ports;
using Kapell.Machinery;

namespace Kapell.ApiServer.History;

/// <summary>The client of the history service, which listens on the local socket of <c>--history-socket</c>.</summary>
internal sealed class HistoryServer(string socket)
{
    /// <summary>The response header with the start of the history, in Unix milliseconds.</summary>
    public const string BeginHeader = "Kapell-History-Begin";

    private readonly HttpClient? _http = socket.Length == 0 ? null
        : new HttpClient(LocalSocket.Open(socket)) { BaseAddress = new Uri("http://history/") };

    /// <param name="pathAndQuery">The relative URL, without a leading slash.</param>
    /// <exception cref="StatusException">No history is configured, or the history service is unreachable or failed.</exception>
    public async Task<HttpResponseMessage> AskAsync(string pathAndQuery, CancellationToken cancellation)
    {
        if (_http is null)
        {
            throw new StatusException(Status.ServiceUnavailable("this API server has no history: it runs without --history-socket"));
        }

        try
        {
            HttpResponseMessage answer = await _http.GetAsync(new Uri(pathAndQuery, UriKind.Relative),
                HttpCompletionOption.ResponseHeadersRead, cancellation);
            return answer.IsSuccessStatusCode ? answer
                : throw new StatusException(Status.InternalError($"the history could not answer: HTTP {(int)answer.StatusCode}"));
        }
        catch (HttpRequestException e)
        {
            throw new StatusException(Status.ServiceUnavailable($"the history does not answer: {e.GetBaseException().Message}"));
        }
    }
}
