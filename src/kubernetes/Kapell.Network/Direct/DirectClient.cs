using System.Net;
using System.Net.Sockets;
using System.Runtime.Versioning;
using Kapell.Transport.Polling;
using Microsoft.AspNetCore.Http;

namespace Kapell.Network.Direct;

/// <summary>Forwards a GET or HEAD to a plain HTTP/1.1 backend. Most requests are such, and cost less without HttpClient.</summary>
[SupportedOSPlatform("linux")]
internal sealed class DirectClient(PolledSockets sockets, TimeProvider time)
{
    // ReuseFor is shorter than CloseAfter, so that the idle timer cannot close a connection that a request has just taken.
    private static readonly TimeSpan ReuseFor = TimeSpan.FromSeconds(25), CloseAfter = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan ConnectTimeout = TimeSpan.FromSeconds(5);
    private readonly Lock _lock = new(); // guards _idle
    private readonly Dictionary<IPEndPoint, LinkedList<Connection>> _idle = [];

    /// <summary>Relays the backend's response. A missing response gives 502 or 504, and a truncated one aborts the request.</summary>
    /// <returns>False if the backend has given no answer, and another may be asked.</returns>
    public async ValueTask<bool> SendAsync(HttpContext context, ReadOnlyMemory<byte> request, IPEndPoint backend, TimeSpan idleTimeout)
    {
        (HttpResponse response, CancellationToken left) = (context.Response, context.RequestAborted);
        for (Connection? connection = Take(backend); ; connection = null)
        {
            bool isReused = connection is not null, isKept = false;
            try
            {
                connection ??= await ConnectAsync(backend, left);
                using CancellationTokenRegistration _ = left.UnsafeRegister(static s => ((PolledStream)s!).Abort(), connection.Stream);
                connection.Late.CancelAfter(connection.IdleTimeout = idleTimeout);
                await connection.Stream.WriteAsync(request, CancellationToken.None);
                isKept = await connection.Responses.RelayAsync(response, HttpMethods.IsHead(context.Request.Method), connection.Late.Token);
                return true;
            }
            catch (Exception e) when (e is IOException or SocketException or OperationCanceledException or ObjectDisposedException)
            {
                bool isLate = connection?.Late.IsCancellationRequested == true, hasBegun = connection?.Responses.HasBegun == true;
                if (response.HasStarted || left.IsCancellationRequested)
                {
                    context.Abort();
                    return true;
                }

                // The backend may have closed an idle connection just now. Then a new one is tried.
                if (!isReused || isLate || hasBegun)
                {
                    response.Clear();
                    response.StatusCode = isLate || e is OperationCanceledException ? StatusCodes.Status504GatewayTimeout
                        : StatusCodes.Status502BadGateway;
                    return isLate || hasBegun;
                }
            }
            finally
            {
                if (isKept)
                {
                    Keep(backend, connection!);
                }
                else
                {
                    connection?.Dispose();
                }
            }
        }
    }

    private async Task<Connection> ConnectAsync(IPEndPoint backend, CancellationToken left)
    {
        using CancellationTokenSource late = new(ConnectTimeout, time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(late.Token, left);
        Connection connection = new((PolledStream)await sockets.ConnectAsync(backend, either.Token), time);
        connection.Late.Token.UnsafeRegister(_ =>
        {
            connection.Stream.Abort();
            Forget(backend, connection);
        }, null);
        return connection;
    }

    private Connection? Take(IPEndPoint backend)
    {
        while (true)
        {
            Connection? newest;
            lock (_lock)
            {
                if ((newest = _idle.GetValueOrDefault(backend)?.Last?.Value) is null)
                {
                    return null;
                }

                Forget(backend, newest);
            }

            if (time.GetElapsedTime(newest.IdleSince) < ReuseFor && newest.Stream.IsSilent())
            {
                return newest;
            }

            newest.Dispose();
        }
    }

    private void Keep(IPEndPoint backend, Connection connection)
    {
        connection.IdleSince = time.GetTimestamp();
        connection.Late.CancelAfter(CloseAfter);
        lock (_lock)
        {
            if (!connection.Late.IsCancellationRequested)
            {
                (_idle.GetValueOrDefault(backend) ?? (_idle[backend] = [])).AddLast(connection.Place);
            }
        }
    }

    private void Forget(IPEndPoint backend, Connection connection)
    {
        lock (_lock)
        {
            LinkedList<Connection>? idle = connection.Place.List;
            idle?.Remove(connection.Place);
            if (idle?.Count == 0)
            {
                _idle.Remove(backend);
            }
        }
    }

    private sealed class Connection : IDisposable
    {
        public Connection(PolledStream stream, TimeProvider time)
        {
            (Stream, Late, Place) = (stream, new(Timeout.InfiniteTimeSpan, time), new(this));
            Responses = new ResponseRelay(stream, () => Late.CancelAfter(IdleTimeout));
        }

        public PolledStream Stream { get; }

        public ResponseRelay Responses { get; }

        /// <summary>Closes the connection after too long a silence, in a request or between two.</summary>
        public CancellationTokenSource Late { get; }

        public LinkedListNode<Connection> Place { get; }

        public TimeSpan IdleTimeout { get; set; }

        public long IdleSince { get; set; }

        public void Dispose()
        {
            Stream.Dispose();
            Late.Dispose();
        }
    }
}
