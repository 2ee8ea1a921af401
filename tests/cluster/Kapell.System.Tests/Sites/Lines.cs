using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests.Sites;

/// <summary>Connects visitors to one proxy's port for TLS, on a lab's machine.</summary>
/// <param name="hasOneAddress">True if all visitors come through one NAT.</param>
internal sealed class Lines(MachineNetwork network, int port, bool hasOneAddress)
{
    /// <summary>A client's timeout must not hit a handshake that only waits for the other visitors' CPU time.</summary>
    private readonly SemaphoreSlim _handshakes = new(16);

    private int _visitors;

    /// <summary>Returns the client of a new visitor.</summary>
    /// <param name="bytesPerSecond">The speed at which the visitor receives; 0 for no limit.</param>
    public SocketsHttpHandler NewVisitor(int bytesPerSecond = 0)
    {
        byte client = NextAddress();
        return new SocketsHttpHandler
        {
            UseProxy = false,
            InitialHttp2StreamWindowSize = 6 << 20, // as in Chromium
            SslOptions = { RemoteCertificateValidationCallback = static (_, shown, _, _) => shown is not null },
            ConnectCallback = async (_, cancellation) =>
            {
                await _handshakes.WaitAsync(cancellation);
                return await ConnectAsync(client, bytesPerSecond, cancellation);
            },
            PlaintextStreamFilter = (connection, _) =>
            {
                _handshakes.Release();
                return new ValueTask<Stream>((SslStream)connection.PlaintextStream);
            },
        };
    }

    /// <summary>Relays the connections of another program over a slow line, until it is cancelled.</summary>
    public async Task RelayAsync(Socket listener, int bytesPerSecond, CancellationToken cancellation)
    {
        async Task CopyAsync(Socket accepted)
        {
            await using NetworkStream near = new(accepted, ownsSocket: true);
            await using Stream far = await ConnectAsync(NextAddress(), bytesPerSecond, cancellation);
            await Task.WhenAny(near.CopyToAsync(far, cancellation), far.CopyToAsync(near, cancellation));
        }

        while (true)
        {
            _ = CopyAsync(await listener.AcceptAsync(cancellation)); // The program reports a connection that breaks.
        }
    }

    public async Task<Socket> ListenAsync(CancellationToken cancellation)
    {
        Socket listener = await network.CreateSocketAsync(cancellation);
        listener.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        listener.Listen();
        return listener;
    }

    private byte NextAddress() => (byte)(hasOneAddress ? 10 : 10 + (Interlocked.Increment(ref _visitors) % 240));

    private async Task<Stream> ConnectAsync(byte client, int bytesPerSecond, CancellationToken cancellation)
    {
        NetworkStream connection = await network.ConnectAsync(port, client, cancellation);
        connection.Socket.NoDelay = true;
        return bytesPerSecond == 0 ? connection : new SlowStream(connection, bytesPerSecond);
    }

    private sealed class SlowStream(NetworkStream connection, int bytesPerSecond) : NetworkStream(connection.Socket, ownsSocket: true)
    {
        private static readonly TimeSpan PauseMin = TimeSpan.FromMilliseconds(20);
        private TimeSpan _owed;

        public override async ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
        {
            if (_owed > PauseMin)
            {
                await Task.Delay(_owed, cancellationToken);
                _owed = TimeSpan.Zero;
            }

            int count = await connection.ReadAsync(buffer, cancellationToken);
            _owed += TimeSpan.FromSeconds(count) / bytesPerSecond;
            return count;
        }
    }
}
