using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Http;

/// <summary>Serves a path outside /api and /apis, such as the OpenAPI documents, after authentication and authorization.</summary>
public interface IPathEndpoint
{
    /// <summary>The served path: exact (<c>/openapi/v2</c>), or a prefix if it ends in <c>/</c>.</summary>
    string Path { get; }

    /// <summary>Handles an authorized request and writes the response.</summary>
    Task HandleAsync(HttpContext context, RequestInfo info, UserInfo user, CancellationToken cancel);
}
