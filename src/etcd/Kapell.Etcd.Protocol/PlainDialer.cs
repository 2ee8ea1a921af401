using System.Net;
using System.Net.Sockets;

namespace Kapell.Etcd.Protocol;

/// <summary>
/// Makes a handler open its own connections. Otherwise Grpc.Net.Client's load balancer opens them. If a connection breaks at the wrong
/// moment, that never connects again, and all later calls hang.
/// </summary>
internal static class PlainDialer
{
    private static readonly TimeSpan Lead = TimeSpan.FromMilliseconds(100);

    /// <summary>Takes the handler's time limit for connecting. An address that stays silent then fails as one that refuses.</summary>
    public static void Use(SocketsHttpHandler handler)
    {
        TimeSpan limit = handler.ConnectTimeout;
        if (limit != Timeout.InfiniteTimeSpan)
        {
            handler.ConnectTimeout = limit + Lead; // which also covers TLS, and ends as a cancellation
        }

        handler.ConnectCallback = (context, cancellation) => ConnectAsync(context.DnsEndPoint, limit, cancellation);
    }

    private static async ValueTask<Stream> ConnectAsync(EndPoint address, TimeSpan limit, CancellationToken cancellation)
    {
        using CancellationTokenSource deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        deadline.CancelAfter(limit);
        Socket socket = new(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        try
        {
            await socket.ConnectAsync(address, deadline.Token).ConfigureAwait(false);
            return new NetworkStream(socket, ownsSocket: true);
        }
        catch (Exception e)
        {
            socket.Dispose();
            if (e is OperationCanceledException && !cancellation.IsCancellationRequested)
            {
                throw new SocketException((int)SocketError.TimedOut);
            }

            throw;
        }
    }
}
