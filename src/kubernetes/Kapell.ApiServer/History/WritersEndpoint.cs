using System.Globalization;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Storage;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.History;

/// <summary>Serves <c>/kapell/writers?after=REVISION</c>: the user and user agent of this server's recent writes.</summary>
internal sealed class WritersEndpoint(WriterLog writers) : IPathEndpoint
{
    public string Path => "/kapell/writers";

    public Task HandleAsync(HttpContext context, RequestInfo info, UserInfo user, CancellationToken cancel)
    {
        _ = long.TryParse(context.Request.Query.First("after"), NumberStyles.None, CultureInfo.InvariantCulture, out long after);
        JsonArray writes = [.. writers.After(after).Select(static JsonNode? (w) => new JsonObject
        {
            ["revision"] = w.Revision, ["user"] = w.Request.User, ["agent"] = w.Request.Agent, ["reason"] = w.Request.Reason,
            ["milliseconds"] = w.Milliseconds,
        })];
        byte[] body = JsonBytes.Of(new JsonObject { ["writes"] = writes });
        return Responses.WriteAsync(context, StatusCodes.Status200OK, body, OutputFormat.ForErrors(context.Request), cancel);
    }
}
