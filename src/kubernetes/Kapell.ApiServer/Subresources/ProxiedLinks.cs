using System.IO.Compression;
using System.Text;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Subresources;

/// <summary>Rewrites a proxied page's same-host links and redirects, so that they work below the proxy's path.</summary>
/// <remarks>Kubernetes: apimachinery/pkg/util/proxy/transport.go</remarks>
/// <param name="Prefix">The proxy's path, such as <c>/api/v1/namespaces/d/services/s/proxy</c>.</param>
/// <param name="BackHost">The backend's host and port.</param>
/// <param name="FrontHost">The Host header of the client's request.</param>
internal sealed record ProxiedLinks(string Prefix, string BackHost, string FrontHost)
{
    /// <summary>The size limit for rewriting. Larger pages are unlikely to be read in a browser, and pass through unchanged.</summary>
    private const int PageBytesMax = 16 * 1024 * 1024;

    public string Rewrite(string link)
    {
        if (link.StartsWith('/'))
        {
            return link.StartsWith("//", StringComparison.Ordinal) ? link : Move(link);
        }

        if (!Uri.TryCreate(link, UriKind.Absolute, out Uri? parsed) || (parsed.Authority != BackHost && parsed.Authority != FrontHost)
            || parsed.Authority.Length == 0)
        {
            return link;
        }

        string moved = Move(parsed.PathAndQuery + parsed.Fragment);
        return parsed.Authority == FrontHost ? $"{parsed.Scheme}://{FrontHost}{moved}" : moved;
    }

    private string Move(string path) => path.StartsWith(Prefix, StringComparison.Ordinal) ? path : Prefix + path;

    /// <summary>Sends an HTML response with rewritten links. False, without reading the body, if it cannot be rewritten.</summary>
    public async Task<bool> TrySendPageAsync(HttpContext context, HttpResponseMessage response, CancellationToken cancellation)
    {
        string encoding = string.Join(',', response.Content.Headers.ContentEncoding);
        if (response.Content.Headers.ContentType?.MediaType != "text/html" || encoding is not ("" or "gzip" or "deflate")
            || response.Content.Headers.ContentLength > PageBytesMax || HttpMethods.IsHead(context.Request.Method))
        {
            return false;
        }

        await using Stream body = await response.Content.ReadAsStreamAsync(cancellation);
        await using Stream plain = encoding switch
        {
            "gzip" => new GZipStream(body, CompressionMode.Decompress), "deflate" => new DeflateStream(body, CompressionMode.Decompress),
            _ => body,
        };
        byte[] page = new byte[64 * 1024];
        int length = 0;
        while (length <= PageBytesMax)
        {
            int read = await plain.ReadAsync(page.AsMemory(length), cancellation);
            if (read == 0)
            {
                break;
            }

            length += read;
            if (length == page.Length)
            {
                Array.Resize(ref page, page.Length * 2);
            }
        }

        context.Response.Headers.ContentEncoding = default;
        context.Response.ContentLength = null;
        bool whole = length <= PageBytesMax;
        // Latin-1 round-trips every byte, whatever the page's encoding is.
        ReadOnlyMemory<byte> first = whole
            ? Encoding.Latin1.GetBytes(HtmlLinks.Rewrite(Encoding.Latin1.GetString(page, 0, length), Rewrite))
            : page.AsMemory(0, length);
        await context.Response.BodyWriter.WriteAsync(first, cancellation);
        if (!whole)
        {
            await plain.CopyToAsync(context.Response.Body, cancellation);
        }

        return true;
    }
}
