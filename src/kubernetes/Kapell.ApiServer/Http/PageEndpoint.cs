using System.Text;
using Kapell.Component.Ports;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Http;

/// <summary>Serves one of <see cref="ComponentPages.Paths"/>.</summary>
internal sealed class PageEndpoint(string path, ComponentPages pages) : IPathEndpoint
{
    public string Path => path;

    public async Task HandleAsync(HttpContext context, RequestInfo info, UserInfo user, CancellationToken cancel)
    {
        (int code, string type, string body) = pages.Answer(path, context.Request.Headers.Accept.ToString())!.Value; // a known path
        await Responses.WriteBytesAsync(context, code, type, Encoding.UTF8.GetBytes(body), false, cancel);
    }
}
