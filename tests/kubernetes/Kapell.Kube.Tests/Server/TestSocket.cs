using System.Net.WebSockets;
using System.Text;
using Microsoft.AspNetCore.Http.Features;

namespace Kapell.Kube.Tests.Server;

/// <summary>The client's end of a WebSocket that the server has accepted.</summary>
internal sealed class TestSocket(WebSocket socket, Task served) : IAsyncDisposable
{
    /// <summary>The next message as text; null when the server has closed.</summary>
    public async Task<string?> ReadAsync()
    {
        byte[] buffer = new byte[64 * 1024];
        int length = 0;
        while (true)
        {
            ValueWebSocketReceiveResult part = await socket.ReceiveAsync(buffer.AsMemory(length), CancellationToken.None);
            length += part.Count;
            if (part.MessageType == WebSocketMessageType.Close)
            {
                return null;
            }

            if (part.EndOfMessage)
            {
                return Encoding.UTF8.GetString(buffer, 0, length);
            }
        }
    }

    /// <summary>Closes the socket and waits until the server has finished the request.</summary>
    public async ValueTask DisposeAsync()
    {
        if (socket.State is WebSocketState.Open or WebSocketState.CloseReceived)
        {
            await socket.CloseOutputAsync(WebSocketCloseStatus.NormalClosure, "", CancellationToken.None);
        }

        await served;
        socket.Dispose();
    }

    /// <summary>A fake upgradable connection for a request.</summary>
    internal sealed class Upgrade : IHttpUpgradeFeature
    {
        private readonly TaskCompletionSource<Stream> _upgraded = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public bool IsUpgradableRequest => true;

        /// <summary>The client's end, once the server has upgraded.</summary>
        public Task<Stream> Upgraded => _upgraded.Task;

        public Task<Stream> UpgradeAsync()
        {
            (DuplexStream here, DuplexStream there) = DuplexStream.Pair();
            _upgraded.SetResult(there);
            return Task.FromResult<Stream>(here);
        }
    }
}
