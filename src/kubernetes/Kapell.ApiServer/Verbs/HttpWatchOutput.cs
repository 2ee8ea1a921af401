using System.Buffers;
using System.IO.Pipelines;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Verbs;

/// <summary>Writes watch events to a streaming HTTP response.</summary>
internal sealed class HttpWatchOutput : IWatchOutput
{
    private readonly HttpContext _context;
    private readonly PipeWriter _body;

    private HttpWatchOutput(HttpContext context) => (_context, _body) = (context, context.Response.BodyWriter);

    public IBufferWriter<byte> Buffer => _body;

    public long Waiting => _body.UnflushedBytes;

    public CancellationToken Gone => _context.RequestAborted;

    public static async Task<IWatchOutput> BeginAsync(HttpContext context, string contentType, CancellationToken cancellation)
    {
        context.Response.StatusCode = 200;
        context.Response.ContentType = contentType;
        await context.Response.StartAsync(cancellation);
        return new HttpWatchOutput(context);
    }

    public void EndEvent()
    {
        // No framing is needed: each event has its own newline or length prefix.
    }

    public async ValueTask FlushAsync(CancellationToken cancellation) => await _body.FlushAsync(cancellation);

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;
}
