using System.IO.Pipelines;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Server.Kestrel.Core.Features;

namespace Kapell.Component.Ports;

/// <summary>
/// A buffer between Kestrel's HTTP/2 and TLS, so that the answers and events of many streams share TLS records and system calls. Kestrel
/// alone sends each frame by itself, and large ones in records of 4 KiB.
/// </summary>
internal sealed record GatheredOutput(PipeReader Input, PipeWriter Output) : IDuplexPipe
{
    private const int SegmentBytes = 64 << 10;
    private static readonly PipeOptions Options = new(pauseWriterThreshold: 4 * SegmentBytes, resumeWriterThreshold: 2 * SegmentBytes,
        minimumSegmentSize: SegmentBytes, useSynchronizationContext: false);

    public static async Task ServeAsync(ConnectionContext connection, ConnectionDelegate next)
    {
        if (connection.Features.Get<ITlsApplicationProtocolFeature>()?.ApplicationProtocol.Span.SequenceEqual("h2"u8) != true)
        {
            await next(connection);
            return;
        }

        (IDuplexPipe secure, Pipe buffer) = (connection.Transport, new Pipe(Options));
        connection.Transport = new GatheredOutput(secure.Input, buffer.Writer);
        Task sending = SendAsync(buffer.Reader, secure.Output, connection);
        try
        {
            await next(connection);
        }
        finally
        {
            await buffer.Writer.CompleteAsync();
            await sending;
            connection.Transport = secure;
        }
    }

    private static async Task SendAsync(PipeReader from, PipeWriter to, ConnectionContext connection)
    {
        try
        {
            await from.CopyToAsync(to);
        }
        catch (Exception e)
        {
            connection.Abort(new ConnectionAbortedException("the answer could not be sent", e));
        }

        await from.CompleteAsync();
    }
}
