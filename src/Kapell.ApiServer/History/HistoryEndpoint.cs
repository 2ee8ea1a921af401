using System.Text.Json;
using Kapell.ApiServer.Http;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.History;

/// <summary>
/// Serves <c>/kapell/history/writes</c>: the recorded writes and their authors, filtered to the resources that the caller may list now.
/// </summary>
internal sealed class HistoryEndpoint(HistoryServer history, IAuthorizer authorizer) : IPathEndpoint
{
    private const int BufferChars = 32 * 1024;

    public string Path => "/kapell/history/writes";

    public async Task HandleAsync(HttpContext context, RequestInfo info, UserInfo user, CancellationToken cancel)
    {
        using HttpResponseMessage answer = await history.AskAsync("writes" + context.Request.QueryString.ToUriComponent(), cancel);
        context.Response.ContentType = "application/x-ndjson";
        if (answer.Headers.TryGetValues(HistoryServer.BeginHeader, out IEnumerable<string>? begin))
        {
            context.Response.Headers[HistoryServer.BeginHeader] = begin.First();
        }

        Dictionary<(string, string, string), bool> known = [];
        using StreamReader lines = new(await answer.Content.ReadAsStreamAsync(cancel));
        await using StreamWriter output = new(context.Response.Body, bufferSize: BufferChars, leaveOpen: true);
        while (await lines.ReadLineAsync(cancel) is { } line)
        {
            (string Group, string Resource, string Namespace) place = PlaceOf(line);
            if (!known.TryGetValue(place, out bool mayList))
            {
                known[place] = mayList = await MayListAsync(user, place, cancel);
            }

            if (mayList)
            {
                await output.WriteAsync((line + "\n").AsMemory(), cancel);
            }
        }
    }

    private async ValueTask<bool> MayListAsync(UserInfo user, (string Group, string Resource, string Namespace) place,
        CancellationToken cancel) =>
        (await authorizer.AuthorizeAsync(new AuthorizationAttributes
        {
            User = user, Verb = "list", Group = place.Group, Version = "*", Resource = place.Resource, Namespace = place.Namespace,
        }, cancel)).Allowed;

    private static (string Group, string Resource, string Namespace) PlaceOf(string line)
    {
        using JsonDocument write = JsonDocument.Parse(line);
        return (write.RootElement.Text("group"), write.RootElement.Text("resource"), write.RootElement.Text("namespace"));
    }
}
