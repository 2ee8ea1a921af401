using System.Net.Sockets;

namespace Kapell.Transport.Sockets;

/// <summary>Accepts connections, and outlasts the errors that concern one client or pass by themselves (accept(2)).</summary>
internal static class Acceptor
{
    private static readonly TimeSpan RetryAfter = TimeSpan.FromMilliseconds(100);

    /// <summary>Returns the next connection, with keepalive and without Nagle's algorithm.</summary>
    /// <exception cref="ObjectDisposedException">The listener is closed.</exception>
    public static async Task<Socket> NextAsync(Socket listener, TimeProvider time, CancellationToken stopping)
    {
        while (true)
        {
            Socket? client = null;
            try
            {
                client = await listener.AcceptAsync(stopping);
                if (client.AddressFamily != AddressFamily.Unix)
                {
                    client.NoDelay = true;
                }

                return TcpKeepAlive.Enable(client);
            }
            catch (SocketException e)
            {
                client?.Dispose();
                ObjectDisposedException.ThrowIf(e.SocketErrorCode == SocketError.OperationAborted, listener);
                if (client is null && e.SocketErrorCode is not (SocketError.ConnectionReset or SocketError.ConnectionAborted))
                {
                    // Out of descriptors or buffers: new connections stay in the kernel's backlog until others close.
                    await Task.Delay(RetryAfter, time, stopping);
                }
            }
        }
    }
}
