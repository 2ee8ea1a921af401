using System.Net.Security;
using Kapell.Base;
using Kapell.Transport.Http2;
using Kapell.Transport.Polling;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Server.Kestrel.Core.Features;

namespace Kapell.ApiServer.Transport;

/// <summary>A TLS connection of Kestrel, whose frames are encrypted without a copy and sent with one system call for each batch.</summary>
internal sealed class TlsTransport(ConnectionContext connection) : IHttp2Transport
{
    private const int RecordBytes = 16 << 10, RecordOverhead = 64;
    private readonly PipeTransport _pipes = new(connection);
    private readonly SslStream _tls = connection.Features.GetRequiredFeature<ISslStreamFeature>().SslStream;
    private readonly PolledWriter? _socket = Platform.IsLinux ? connection.Features.Get<PolledWriter>() : null;

    public Task ReadAsync(IByteConsumer taker) => _pipes.ReadAsync(taker);

    public void Wake() => _pipes.Wake();

    public async ValueTask<bool> SendAsync(ReadOnlyMemory<byte> bytes)
    {
        if (!Platform.IsLinux || _socket is null || bytes.Length <= RecordBytes)
        {
            await _tls.WriteAsync(bytes);
            return !connection.ConnectionClosed.IsCancellationRequested;
        }

        _socket.GetMemory(bytes.Length + (((bytes.Length / RecordBytes) + 1) * RecordOverhead));
        _socket.IsCorked = true;
        await _tls.WriteAsync(bytes);
        _socket.IsCorked = false;
        return !(await _socket.FlushAsync()).IsCompleted;
    }
}
