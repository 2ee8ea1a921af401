using Kapell.ApiServer.Http;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.History;

/// <summary>
/// Serves <c>/kapell/history/writes</c>: the recorded writes and their authors, among the records that <see cref="HistoryAccess"/> allows.
/// </summary>
internal sealed class HistoryEndpoint(HistoryServer history, HistoryAccess access, HistoryAudit audit) : IPathEndpoint
{
    public string Path => "/kapell/history/writes";

    public async Task HandleAsync(HttpContext context, RequestInfo info, UserInfo user, CancellationToken cancel)
    {
        audit.Note(context, info, user);
        string query = context.Request.QueryString.ToUriComponent();
        using HttpResponseMessage answer = await history.SearchAsync(user, "writes" + query,
            async () => await access.DecideAsync(user, await history.CollectionsAsync(query, cancel), cancel), cancel);
        context.Response.ContentType = "application/x-ndjson";
        foreach (string header in (string[])[HistoryServer.BeginHeader, HistoryServer.GapsHeader])
        {
            if (answer.Headers.TryGetValues(header, out IEnumerable<string>? values))
            {
                context.Response.Headers[header] = values.First();
            }
        }

        DateTimeOffset? begin = HistoryServer.BeginOf(answer);
        bool isEarly = begin is null
            || (long.TryParse(context.Request.Query.First("since"), out long since) && since < begin.Value.ToUnixTimeMilliseconds());
        context.AddWarnings([.. isEarly ? (string[])[HistoryServer.TextOf(begin)] : [],
            .. HistoryServer.GapsOf(answer).Select(static g => g.Text)]);
        await answer.Content.CopyToAsync(context.Response.Body, cancel);
    }
}
