using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using System.Runtime.Versioning;
using System.Threading.Channels;
using Kapell.Transport.Http2;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;

namespace Kapell.Transport.Sockets;

/// <summary>
/// A Kestrel transport for ports that accept cleartext HTTP/2. A few <see cref="SocketLoop"/>s read those connections; Kestrel's socket
/// transport reads the rest. Kestrel's pipe, queue and two reads per message are half the cost of a small call.
/// </summary>
/// <param name="plain">Whether an endpoint accepts HTTP/2 without TLS.</param>
[SupportedOSPlatform("linux")]
internal sealed class LoopTransport(IOptions<SocketTransportOptions> options, ILoggerFactory logs, TimeProvider time,
    Func<EndPoint, bool> plain)
    : IConnectionListenerFactory, IConnectionListenerFactorySelector, IDisposable
{
    private const int LoopsMax = 4;
    private readonly SocketLoop[] _loops =
        [.. Enumerable.Range(0, Math.Clamp(Environment.ProcessorCount / 2, 1, LoopsMax)).Select(i => new SocketLoop(i, time))];

    /// <summary>
    /// Registers the transport. Call after adding Kestrel's services, because the last transport that can bind an address wins.
    /// </summary>
    public static void Use(IServiceCollection services, TimeProvider time, Func<EndPoint, bool> plain) =>
        services.AddSingleton<IConnectionListenerFactory>(provider => new LoopTransport(
            provider.GetRequiredService<IOptions<SocketTransportOptions>>(), provider.GetRequiredService<ILoggerFactory>(), time, plain));

    public bool CanBind(EndPoint endpoint) => plain(endpoint);

    public ValueTask<IConnectionListener> BindAsync(EndPoint endpoint, CancellationToken cancellationToken = default) =>
        new(new LoopListener(Listen(endpoint, options.Value), _loops, options.Value, logs, time));

    public static Socket Listen(EndPoint endpoint, SocketTransportOptions options)
    {
        Socket? socket = null;
        try
        {
            socket = options.CreateBoundListenSocket(endpoint);
            socket.Listen(options.Backlog);
            return socket;
        }
        catch (SocketException e)
        {
            socket?.Dispose();
            if (e.SocketErrorCode == SocketError.AddressAlreadyInUse)
            {
                throw new AddressInUseException(e.Message, e);
            }

            throw;
        }
    }

    public void Dispose() => Array.ForEach(_loops, static l => l.Dispose());
}

/// <summary>Accepts connections and hands them to Kestrel once their protocol is known.</summary>
[SupportedOSPlatform("linux")]
internal sealed class LoopListener : IConnectionListener
{
    private static readonly TimeSpan Look = TimeSpan.FromSeconds(5);

    private readonly Socket _socket;
    private readonly SocketLoop[] _loops;
    private readonly TimeProvider _time;
    private readonly SocketConnectionContextFactory _others;
    private readonly Channel<ConnectionContext> _decided = Channel.CreateUnbounded<ConnectionContext>();
    private readonly ConcurrentDictionary<LoopConnection, long> _undecided = new(); // Values are accept timestamps.
    private readonly CancellationTokenSource _stopping = new();
    private readonly ITimer _looks;
    private readonly Task _accepting;
    private uint _accepted;

    public LoopListener(Socket socket, SocketLoop[] loops, SocketTransportOptions options, ILoggerFactory logs, TimeProvider time)
    {
        (_socket, _loops, _time) = (socket, loops, time);
        EndPoint = socket.LocalEndPoint!;
        SocketConnectionFactoryOptions others = new()
        {
            UnsafePreferInlineScheduling = options.UnsafePreferInlineScheduling,
            WaitForDataBeforeAllocatingBuffer = options.WaitForDataBeforeAllocatingBuffer,
        };
        _others = new SocketConnectionContextFactory(others, logs.CreateLogger("Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets"));
        _looks = time.CreateTimer(_ => EndSilent(), null, Look, Look);
        _accepting = Task.Run(AcceptAllAsync);
    }

    public EndPoint EndPoint { get; }

    public async ValueTask<ConnectionContext?> AcceptAsync(CancellationToken cancellationToken = default)
    {
        while (await _decided.Reader.WaitToReadAsync(cancellationToken))
        {
            if (_decided.Reader.TryRead(out ConnectionContext? connection))
            {
                return connection;
            }
        }

        return null;
    }

    public async ValueTask UnbindAsync(CancellationToken cancellationToken = default)
    {
        await _stopping.CancelAsync();
        _socket.Dispose();
        await _accepting;
        _decided.Writer.TryComplete();
        EndUndecided(long.MaxValue);
    }

    public async ValueTask DisposeAsync()
    {
        await UnbindAsync();
        await _looks.DisposeAsync();
        _others.Dispose();
    }

    private async Task AcceptAllAsync()
    {
        while (!_stopping.IsCancellationRequested)
        {
            try
            {
                Begin(await Acceptor.NextAsync(_socket, _time, _stopping.Token));
            }
            catch (Exception e) when (e is OperationCanceledException or ObjectDisposedException)
            {
                return;
            }
            catch (SocketException)
            {
                // The connection was reset before it was accepted.
            }
        }
    }

    private void Begin(Socket socket)
    {
        try
        {
            LoopConnection connection = new(socket, _loops[_accepted++ % _loops.Length], Decided);
            _undecided[connection] = _time.GetTimestamp();
            connection.Begin();
        }
        catch (SocketException)
        {
            socket.Dispose();
            throw;
        }
    }

    private void Decided(LoopConnection connection, bool? isHttp2)
    {
        _undecided.TryRemove(connection, out _);
        if (isHttp2 is null)
        {
            return;
        }

        ConnectionContext given = connection;
        if (!isHttp2.Value)
        {
            try
            {
                given = _others.Create(connection.Socket);
            }
            catch (SocketException)
            {
                // The client has disconnected in the meantime.
                connection.Socket.Dispose();
                return;
            }
        }

        if (!_decided.Writer.TryWrite(given))
        {
            given.DisposeAsync().AsTask();
        }
    }

    private void EndSilent() => EndUndecided(_time.GetTimestamp() - (long)(FirstBytes.Timeout.TotalSeconds * _time.TimestampFrequency));

    private void EndUndecided(long since)
    {
        foreach ((LoopConnection connection, long came) in _undecided)
        {
            if (came <= since)
            {
                connection.EndUnlessDecided();
            }
        }
    }
}
