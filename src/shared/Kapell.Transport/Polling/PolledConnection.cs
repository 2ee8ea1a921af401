using System.IO.Pipelines;
using System.Net.Sockets;
using System.Runtime.Versioning;
using Kapell.Transport.Sockets;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Http.Features;

namespace Kapell.Transport.Polling;

/// <summary>A <see cref="PolledStream"/> as a connection of Kestrel.</summary>
[SupportedOSPlatform("linux")]
internal sealed class PolledConnection : ConnectionContext, IDuplexPipe, IConnectionSocketFeature
{
    private static readonly TimeSpan LastBytesTimeout = TimeSpan.FromMinutes(5);

    // With zero-byte reads, a connection that waits holds no buffer.
    private static readonly StreamPipeReaderOptions Reading = new(bufferSize: 16 << 10, leaveOpen: true, useZeroByteReads: true);
    private readonly CancellationTokenSource _closed = new();
    private readonly PolledStream _stream;
    private readonly PolledWriter _output;
    private readonly TimeProvider _time;

    /// <exception cref="SocketException">The client has already left.</exception>
    public PolledConnection(Socket socket, ISocketPoller loop, TimeProvider time)
    {
        (Socket, _time, LocalEndPoint, RemoteEndPoint) = (socket, time, socket.LocalEndPoint, socket.RemoteEndPoint);
        (ConnectionId, ConnectionClosed, Transport) = ($"{RemoteEndPoint}", _closed.Token, this);
        _stream = new PolledStream(socket, loop, () => _ = _closed.CancelAsync());
        (Input, _output) = (PipeReader.Create(_stream, Reading), new PolledWriter(_stream));
        Features.Set<IConnectionSocketFeature>(this);
        Features.Set(_output);
    }

    public Socket Socket { get; }

    public PipeReader Input { get; }

    public PipeWriter Output => _output;

    public override string ConnectionId { get; set; }

    public override IFeatureCollection Features { get; } = new FeatureCollection();

    public override IDictionary<object, object?> Items { get; set; } = new ConnectionItems();

    public override IDuplexPipe Transport { get; set; }

    // Kestrel answers a peer's hang-up with an abort that has no reason. An upgraded request has yet to read the peer's last bytes.
    public override void Abort(ConnectionAbortedException? abortReason)
    {
        if (abortReason is not null || !_stream.TryEndWrites())
        {
            _stream.Reset();
        }
    }

    /// <summary>Ends the connection at once. A reset discards what the peer has not read, so only a cut response gets one.</summary>
    public void Close()
    {
        if (_output.HasUnsentBytes)
        {
            _stream.Reset();
            return;
        }

        _stream.Dispose();
    }

    public override async ValueTask DisposeAsync()
    {
        await _output.SendAllAsync().WaitAsync(LastBytesTimeout, _time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await _stream.DisposeAsync();
        await base.DisposeAsync();
    }
}
