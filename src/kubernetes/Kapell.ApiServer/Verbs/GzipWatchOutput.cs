using System.Buffers;
using System.IO.Compression;
using Kapell.ApiServer.Http;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Verbs;

/// <summary>
/// Writes the events of a watch list to a gzip-encoded HTTP response. Each flush is one gzip member, so that an idle watch holds neither a
/// compressor nor a buffer.
/// </summary>
/// <remarks>Kubernetes: apiserver/pkg/endpoints/handlers/watch.go perFlushGzipWriter</remarks>
internal sealed class GzipWatchOutput : IWatchOutput
{
    private const int BufferBytes = 4096;
    private readonly HttpContext _context;
    private PooledBuffer? _plain;

    private GzipWatchOutput(HttpContext context) => _context = context;

    public IBufferWriter<byte> Buffer => _plain ??= new PooledBuffer(BufferBytes);

    public long Waiting => _plain?.Length ?? 0;

    public CancellationToken Gone => _context.RequestAborted;

    public static async Task<IWatchOutput> BeginAsync(HttpContext context, string contentType, CancellationToken cancellation)
    {
        context.Response.StatusCode = 200;
        context.Response.ContentType = contentType;
        context.Response.Headers.ContentEncoding = "gzip";
        context.Response.Headers.Vary = "Accept-Encoding";
        await context.Response.StartAsync(cancellation);
        return new GzipWatchOutput(context);
    }

    public void EndEvent()
    {
        // No framing is needed: each event has its own newline or length prefix.
    }

    public async ValueTask FlushAsync(CancellationToken cancellation)
    {
        if (_plain is not null)
        {
            WriteMember(_plain.Written.Span);
            Release();
        }

        await _context.Response.BodyWriter.FlushAsync(cancellation);
    }

    public ValueTask DisposeAsync()
    {
        Release();
        return ValueTask.CompletedTask;
    }

    private void WriteMember(ReadOnlySpan<byte> events)
    {
        using MemoryStream member = new();
        using (GZipStream gzip = new(member, CompressionLevel.Fastest, leaveOpen: true))
        {
            gzip.Write(events);

            // Without a sync flush before the final block, Go's gzip reader withholds the events until the next member begins.
            gzip.Flush();
        }

        _context.Response.BodyWriter.Write(member.GetBuffer().AsSpan(0, (int)member.Length));
    }

    private void Release()
    {
        _plain?.Dispose();
        _plain = null;
    }
}
