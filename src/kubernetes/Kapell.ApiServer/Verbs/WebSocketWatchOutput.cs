using System.Buffers;
using System.Net.WebSockets;
using Kapell.ApiServer.Http;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Verbs;

/// <summary>Sends each watch event as one WebSocket message.</summary>
/// <remarks>Kubernetes: apiserver/pkg/endpoints/handlers/watch.go HandleWS</remarks>
internal sealed class WebSocketWatchOutput : IWatchOutput
{
    private readonly WebSocket _socket;
    private readonly CancellationTokenSource _gone;
    private readonly Task _closed;
    private readonly ArrayBufferWriter<byte> _buffer = new();
    private readonly List<int> _ends = [];
    private readonly TimeProvider _time;
    private readonly WebSocketMessageType _type;

    private WebSocketWatchOutput(WebSocket socket, bool isBinary, TimeProvider time, CancellationToken cancellation)
    {
        _type = isBinary ? WebSocketMessageType.Binary : WebSocketMessageType.Text;
        _time = time;
        _socket = socket;
        _gone = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        _closed = WebSocketRequests.WaitForCloseAsync(socket, _gone);
    }

    public IBufferWriter<byte> Buffer => _buffer;

    public long Waiting => _buffer.WrittenCount;

    public CancellationToken Gone => _gone.Token;

    public static async Task<IWatchOutput> BeginAsync(HttpContext context, bool isBinary, TimeProvider time,
        CancellationToken cancellation) =>
        new WebSocketWatchOutput(await WebSocketRequests.AcceptAsync(context, WebSocketRequests.Asked(context.Request).FirstOrDefault("")),
            isBinary, time, cancellation);

    public void EndEvent() => _ends.Add(_buffer.WrittenCount);

    public async ValueTask FlushAsync(CancellationToken cancellation)
    {
        int from = 0;
        foreach (int end in _ends)
        {
            await _socket.SendAsync(_buffer.WrittenMemory[from..end], _type, endOfMessage: true, cancellation);
            from = end;
        }

        _ends.Clear();
        _buffer.ResetWrittenCount();
    }

    public async ValueTask DisposeAsync()
    {
        await WebSocketRequests.CloseAsync(_socket, _closed, _gone, _time);
        _socket.Dispose();
        _gone.Dispose();
    }
}
