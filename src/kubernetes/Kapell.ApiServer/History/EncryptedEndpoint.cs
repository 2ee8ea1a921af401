using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.History;

/// <summary>
/// Serves <c>/kapell/encrypted?group=GROUP&amp;resource=PLURAL</c>: whether the history must leave out a resource's values.
/// </summary>
internal sealed class EncryptedEndpoint(HistoryAccess access) : IPathEndpoint
{
    public string Path => "/kapell/encrypted";

    public Task HandleAsync(HttpContext context, RequestInfo info, UserInfo user, CancellationToken cancel) =>
        Responses.WriteAsync(context, StatusCodes.Status200OK, JsonBytes.Of(new JsonObject
        {
            ["encrypted"] = access.Hides(context.Request.Query.First("group"), context.Request.Query.First("resource")),
        }), OutputFormat.ForErrors(context.Request), cancel);
}
