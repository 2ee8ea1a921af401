using System.Buffers;
using System.Net.Security;
using System.Net.Sockets;
using Kapell.Client;

namespace Kapell.ApiServer.Subresources;

/// <summary>Copies bytes in both directions between two connections until the stream ends.</summary>
internal static class ByteTunnel
{
    private const int BufferBytes = 32 * 1024;

    /// <summary>How long the backend may keep sending after the client has half-closed.</summary>
    private static readonly TimeSpan LingerMax = TimeSpan.FromSeconds(30);

    public static async Task RelayAsync(Stream front, Stream back, TimeProvider time, CancellationToken cancellation)
    {
        using CancellationTokenSource stop = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        Task up = CopyAsync(front, back, stop.Token);
        Task down = CopyAsync(back, front, stop.Token);
        if (await Task.WhenAny(up, down) == up && !down.IsCompleted)
        {
            // The client half-closed: pass that on to the backend, and wait for its remaining output.
            if (up.IsCompletedSuccessfully)
            {
                await ShutdownAsync(back);
                await Task.WhenAny(down, time.DelayAsync(LingerMax, cancellation));
            }
        }

        await stop.CancelAsync();
        await QuietAsync(up);
        await QuietAsync(down);
    }

    private static async Task CopyAsync(Stream from, Stream to, CancellationToken cancellation)
    {
        byte[] buffer = ArrayPool<byte>.Shared.Rent(BufferBytes);
        try
        {
            int length;
            while ((length = await from.ReadAsync(buffer, cancellation)) > 0)
            {
                await to.WriteAsync(buffer.AsMemory(0, length), cancellation);
                await to.FlushAsync(cancellation);
            }
        }
        finally
        {
            ArrayPool<byte>.Shared.Return(buffer);
        }
    }

    private static async Task ShutdownAsync(Stream back)
    {
        try
        {
            switch (back)
            {
                case SslStream tls:
                    await tls.ShutdownAsync();
                    break;
                case NetworkStream plain:
                    plain.Socket.Shutdown(SocketShutdown.Send);
                    break;
            }
        }
        catch (Exception e) when (e is IOException or SocketException or ObjectDisposedException or InvalidOperationException)
        {
            // The backend has already closed the connection.
        }
    }

    /// <summary>Awaits a copy task and ignores connection errors, which are the normal end of a tunnel.</summary>
    private static async Task QuietAsync(Task copy)
    {
        try
        {
            await copy;
        }
        catch (Exception e) when (e is IOException or SocketException or OperationCanceledException or ObjectDisposedException
            or InvalidOperationException
            or Microsoft.AspNetCore.Connections.ConnectionAbortedException)
        {
        }
    }
}
