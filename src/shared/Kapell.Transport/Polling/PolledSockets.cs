using System.Net;
using System.Net.Sockets;
using System.Runtime.CompilerServices;
using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Transport.Sockets;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;

namespace Kapell.Transport.Polling;

/// <summary>
/// Sockets for Kestrel and HttpClient, whose requests run on the thread that polls them: a thread switch costs more than a small request.
/// On other systems than Linux, .NET's sockets are used.
/// </summary>
/// <param name="isShared">
/// True for the <see cref="SharedPoller"/>. False for cheaper loops, on which code that may block or compute for long must first await
/// <see cref="LeaveLoop"/>.
/// </param>
internal sealed class PolledSockets(TimeProvider time, bool isShared = false) : IDisposable
{
    private const int LoopsMax = 16, Backlog = 4096;
    private readonly Lock _lock = new(); // guards the following fields
    private readonly List<SocketLoop> _loops = [];
    private int _turn;
    private bool _isDisposed;

    /// <summary>Continues on the thread pool.</summary>
    public static ConfiguredTaskAwaitable LeaveLoop() => Task.CompletedTask.ConfigureAwait(
        Thread.CurrentThread.IsThreadPoolThread ? ConfigureAwaitOptions.None : ConfigureAwaitOptions.ForceYielding);

    /// <summary>Makes Kestrel use these sockets. Call after adding Kestrel's services, because the last transport wins.</summary>
    /// <param name="closing">Closes the listeners before Kestrel stops, in a way that leaves them usable for another process.</param>
    public void AddTo(IServiceCollection services, CancellationToken closing = default)
    {
        TcpKeepAlive.AddTo(services);
        if (Platform.IsLinux)
        {
            AddTransport(services, closing);
        }
    }

    /// <exception cref="SocketException">The address refuses, or is unreachable.</exception>
    [SupportedOSPlatform("linux")]
    public async ValueTask<Stream> ConnectAsync(IPEndPoint address, CancellationToken cancellation)
    {
        // Socket.ConnectAsync would add the socket to .NET's own epoll thread for good.
        ISocketPoller loop = NextLoop();
        Socket socket = new(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true, Blocking = false };
        PolledStream? stream = null;
        try
        {
            BeginConnecting(socket, address);
            stream = new PolledStream(socket, loop);
            await stream.WaitForRoomAsync(cancellation);
            return socket.GetSocketOption(SocketOptionLevel.Socket, SocketOptionName.Error) is int error and not 0
                ? throw new SocketException(error) : stream;
        }
        catch
        {
            (stream ?? (IDisposable)socket).Dispose();
            throw;
        }
    }

    public void Dispose()
    {
        lock (_lock)
        {
            _isDisposed = true;
        }

        foreach (IDisposable loop in _loops)
        {
            loop.Dispose();
        }
    }

    [SupportedOSPlatform("linux")]
    private void AddTransport(IServiceCollection services, CancellationToken closing)
    {
        services.Configure<SocketTransportOptions>(static options => options.Backlog = Backlog);
        services.AddSingleton<IConnectionListenerFactory>(
            all => new Transport(this, all.GetRequiredService<IOptions<SocketTransportOptions>>().Value, time, closing));
    }

    private static void BeginConnecting(Socket socket, IPEndPoint address)
    {
        try
        {
            socket.Connect(address);
        }
        catch (SocketException e) when (e.SocketErrorCode is SocketError.WouldBlock or SocketError.InProgress)
        {
            // The handshake goes on.
        }
    }

    // A loop starts with its first connection.
    [SupportedOSPlatform("linux")]
    private ISocketPoller NextLoop()
    {
        if (isShared)
        {
            return SharedPoller.Instance;
        }

        lock (_lock)
        {
            ObjectDisposedException.ThrowIf(_isDisposed, this);
            if (_loops.Count < Math.Clamp(Environment.ProcessorCount / 2, 1, LoopsMax))
            {
                using AsyncFlowControl _ = ExecutionContext.SuppressFlow();
                _loops.Add(new SocketLoop(_loops.Count, time));
            }

            return _loops[_turn = (_turn + 1) % _loops.Count];
        }
    }

    [SupportedOSPlatform("linux")]
    private sealed class Transport(PolledSockets sockets, SocketTransportOptions options, TimeProvider time, CancellationToken closing)
        : IConnectionListenerFactory
    {
        public ValueTask<IConnectionListener> BindAsync(EndPoint endpoint, CancellationToken cancellationToken = default) =>
            new(new Listener(LoopTransport.Listen(endpoint, options), sockets, time, closing));
    }

    [SupportedOSPlatform("linux")]
    private sealed class Listener(Socket listening, PolledSockets sockets, TimeProvider time, CancellationToken closing)
        : IConnectionListener
    {
        private readonly TaskCompletionSource _closed = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public EndPoint EndPoint { get; } = listening.LocalEndPoint!;

        public async ValueTask<ConnectionContext?> AcceptAsync(CancellationToken cancellationToken = default)
        {
            while (true)
            {
                Socket? socket = null;
                try
                {
                    socket = await Acceptor.NextAsync(listening, time, closing.CanBeCanceled ? closing : cancellationToken);
                    return new PolledConnection(socket, sockets.NextLoop(), time);
                }
                catch (Exception e) when (e is SocketException or IOException)
                {
                    socket?.Dispose(); // the client has already left, or no descriptor is free for a new loop
                }
                catch (Exception e) when (e is ObjectDisposedException || closing.IsCancellationRequested)
                {
                    socket?.Dispose();
                    listening.Dispose();
                    _closed.TrySetResult();
                    return null;
                }
            }
        }

        // Disposing a socket during an accept shuts it down for every process that shares it.
        public ValueTask UnbindAsync(CancellationToken cancellationToken = default) =>
            closing.IsCancellationRequested ? new ValueTask(_closed.Task) : DisposeAsync();

        public ValueTask DisposeAsync()
        {
            listening.Dispose();
            return default;
        }
    }
}
