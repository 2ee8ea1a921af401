using System.IO.Compression;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Http;

/// <summary>
/// A response that is sent in chunks while it is written, so that a list of any length needs the memory of one chunk. A short response is
/// sent whole, with Content-Length.
/// </summary>
internal sealed class StreamedAnswer(HttpContext context, int code, string contentType) : IDisposable
{
    /// <summary>Responses of this size or more are streamed, and gzipped if the client accepts it. 128 KiB, as upstream.</summary>
    private const int ShortMax = 128 * 1024;
    private const int PieceBytes = 64 * 1024;
    private GZipStream? _zip;
    private bool _begun;

    /// <summary>The buffer for the next bytes. The writer must call <see cref="PushAsync"/> regularly.</summary>
    public PooledBuffer Buffer { get; } = new(PieceBytes);

    /// <summary>Sends the buffer if it holds a full chunk. Waits while the client is slow (backpressure).</summary>
    public ValueTask PushAsync(CancellationToken cancellation) =>
        Buffer.Length < (_begun ? PieceBytes : ShortMax) ? ValueTask.CompletedTask : new ValueTask(SendAsync(cancellation));

    public async Task EndAsync(CancellationToken cancellation)
    {
        HttpResponse response = context.Response;
        if (!_begun)
        {
            response.StatusCode = code;
            response.ContentType = contentType;
            response.ContentLength = Buffer.Length;
            if (!HttpMethods.IsHead(context.Request.Method))
            {
                await response.BodyWriter.WriteAsync(Buffer.Written, cancellation);
            }

            return;
        }

        await SendAsync(cancellation);
        if (_zip is not null)
        {
            using CancellationTokenRegistration late = cancellation.Register(context.Abort); // the disposal writes without a token
            await _zip.DisposeAsync();
        }
    }

    public void Dispose() => Buffer.Dispose();

    private async Task SendAsync(CancellationToken cancellation)
    {
        HttpResponse response = context.Response;
        if (!_begun)
        {
            _begun = true;
            response.StatusCode = code;
            response.ContentType = contentType;
            if (Responses.AcceptsGzip(context.Request))
            {
                response.Headers.ContentEncoding = "gzip";
                response.Headers.Vary = "Accept-Encoding";
                _zip = new GZipStream(response.Body, CompressionLevel.Fastest, leaveOpen: true);
            }
        }

        if (!HttpMethods.IsHead(context.Request.Method))
        {
            await (_zip is null ? response.Body.WriteAsync(Buffer.Written, cancellation) : _zip.WriteAsync(Buffer.Written, cancellation));
        }

        Buffer.Clear();
    }
}
