using System.Buffers;
using System.Net;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Server.Logging;
using Kapell.Raft;
using Kapell.Transport.Tls;

namespace Kapell.Etcd.Server.Peers;

/// <summary>
/// One outgoing stream to one member, reconnected when it breaks. Senders never block: they write directly if the stream is free, and
/// otherwise messages are buffered for one later write. When the buffer is full, the message is dropped and the member is reported
/// unreachable.
/// </summary>
internal sealed class PeerLane : IAsyncDisposable
{
    private const int WaitingBytesMax = 16 << 20;
    private const int KeptCapacity = 4 << 20;
    private const int FirstCapacity = 64 * 1024;
    private const long NotConnected = long.MinValue;
    private static readonly TimeSpan RetryMin = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan RetryMax = TimeSpan.FromMilliseconds(500);

    // A write that is stalled this long fails the stream; a new connection may take another route.
    private static readonly TimeSpan WriteTimeout = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan WriteLook = TimeSpan.FromSeconds(1);

    // Timeout until the first response, which can take seconds on a busy machine, especially with TLS; a shorter one would retry forever. A
    // timeout is needed because a proxy may accept connections for a member that is not up yet.
    // etcd: server/etcdserver/api/rafthttp ConnReadTimeout
    private static readonly TimeSpan ConnectTimeout = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan TlsConnectTimeout = TimeSpan.FromSeconds(10);

    private readonly PeerContext _context;
    private readonly MemberId _to;
    private readonly Lane _lane;
    private readonly Func<IReadOnlyList<string>> _urls;
    private readonly PeerCounts _counts;
    private readonly CancellationTokenSource _stopping = new();
    private readonly Task _running;
    private readonly Lock _lock = new(); // Guards the fields below.
    private ArrayBufferWriter<byte> _filling = new(FirstCapacity);
    private ArrayBufferWriter<byte> _sending = new(FirstCapacity);
    private Connection? _connection;
    private volatile bool _takesRenewals;
    private volatile string? _url;
    private bool _isSending;
    private long _sendingSince;
    private int _nextUrl;
    private string? _lastTrouble;
    private long _connectedSince = NotConnected; // The timestamp at which the stream connected.

    public PeerLane(PeerContext context, MemberId to, Lane lane, Func<IReadOnlyList<string>> urls, PeerCounts counts)
    {
        (_context, _to, _lane, _urls, _counts) = (context, to, lane, urls, counts);
        _running = Task.Run(RunAsync);
    }

    public bool IsConnected => ConnectedFor is not null;

    /// <summary>How long the connection has lasted without a break; null without a connection.</summary>
    public TimeSpan? ConnectedFor =>
        Interlocked.Read(ref _connectedSince) is var since and not NotConnected ? _context.Time.GetElapsedTime(since) : null;

    /// <summary>The URL that the stream is connected to; null without a connection.</summary>
    public string? Url => IsConnected ? _url : null;

    /// <summary>True if connected to a member that accepts lease renewals on the stream.</summary>
    public bool TakesRenewals => _takesRenewals && IsConnected;

    /// <summary>Buffers a message for the next <see cref="Flush"/>; returns false if it was dropped.</summary>
    public bool Offer(Message message) => Offer(message, PeerFrame.Write);

    /// <summary>Buffers a renewal request like a Raft message. Call only if <see cref="TakesRenewals"/>.</summary>
    public bool Offer(LeasesRenewal request) => Offer(request, PeerFrame.Write);

    /// <summary>Buffers a renewal response like a Raft message. Send it only to a member that made a request.</summary>
    public bool Offer(LeasesRenewed answer) => Offer(answer, PeerFrame.Write);

    private bool Offer<T>(T message, Action<IBufferWriter<byte>, T> write)
    {
        lock (_lock)
        {
            if (_filling.WrittenCount > WaitingBytesMax)
            {
                return false;
            }

            write(_filling, message);
            return true;
        }
    }

    /// <summary>Starts sending the buffered messages without blocking; the rest is sent asynchronously.</summary>
    public void Flush()
    {
        lock (_lock)
        {
            if (_connection is { } connection && !_isSending && TrySwap())
            {
                _isSending = true;
                connection.Sending = SendAsync(connection);
            }
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        await _running;
        _stopping.Dispose();
    }

    private bool TrySwap()
    {
        if (_filling.WrittenCount == 0)
        {
            return false;
        }

        (_filling, _sending) = (_sending, _filling);
        _filling.ResetWrittenCount();
        if (_filling.Capacity > KeptCapacity)
        {
            _filling = new ArrayBufferWriter<byte>(FirstCapacity);
        }

        _sendingSince = _context.Time.GetTimestamp();
        return true;
    }

    private async Task SendAsync(Connection connection)
    {
        try
        {
            while (true)
            {
                await connection.Stream.WriteAsync(_sending.WrittenMemory, connection.Broken.Token);
                _counts.Sent(_sending.WrittenCount);
                lock (_lock)
                {
                    if (!TrySwap())
                    {
                        _isSending = false;
                        return;
                    }
                }
            }
        }
        catch (Exception e) when (e is IOException or OperationCanceledException or ObjectDisposedException)
        {
            connection.Trouble ??= e.Message;
            _counts.SendFailed();
            await connection.Broken.CancelAsync();
        }
    }

    private async Task RunAsync()
    {
        TimeSpan retry = RetryMin;
        while (!_stopping.IsCancellationRequested)
        {
            bool wasConnected = false;
            try
            {
                using HttpResponseMessage response = await ConnectAsync();
                await using Stream stream = await response.Content.ReadAsStreamAsync(_stopping.Token);
                (wasConnected, retry) = (true, RetryMin);
                _takesRenewals = response.Headers.TryGetValues(PeerProtocol.TakesHeader, out IEnumerable<string>? takes)
                    && takes.Contains(PeerProtocol.TakesRenewals);
                Interlocked.Exchange(ref _connectedSince, _context.Time.GetTimestamp());
                Say(null);
                await ServeAsync(stream);
            }
            catch (OperationCanceledException) when (_stopping.IsCancellationRequested)
            {
                return;
            }
            catch (Exception e)
            {
                Say(TlsFailure.Describe(e));
            }

            Interlocked.Exchange(ref _connectedSince, NotConnected);
            if (wasConnected)
            {
                _counts.Disconnected();
                _context.Events.Disconnected(_to);
            }

            DropWaiting();
            try
            {
                await Task.Delay(retry, _context.Time, _stopping.Token);
            }
            catch (OperationCanceledException)
            {
                return;
            }

            retry = retry * 2 < RetryMax ? retry * 2 : RetryMax;
        }
    }

    // With TLS 1.3, a peer that rejects the client certificate just closes the connection, because .NET sends no alert.
    private async Task<HttpResponseMessage> AnswerAsync(HttpRequestMessage request, CancellationToken cancellation)
    {
        try
        {
            return await _context.Client.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, cancellation);
        }
        catch (HttpRequestException e)
            when (e.HttpRequestError == HttpRequestError.ResponseEnded && request.RequestUri?.Scheme == Uri.UriSchemeHttps)
        {
            throw new IOException("the connection ended before an answer; it may be that this member's certificate was refused (remote "
                + "error: tls: bad certificate)");
        }
    }

    private async Task<HttpResponseMessage> ConnectAsync()
    {
        IReadOnlyList<string> urls = _urls();
        if (urls.Count == 0)
        {
            throw new IOException("no peer address is known");
        }

        string url = urls[_nextUrl++ % urls.Count];
        using HttpRequestMessage request = _context.Request(HttpMethod.Get, url, $"{PeerProtocol.StreamPath}/{_lane}", _to);
        request.Headers.TryAddWithoutValidation("Connection", "Upgrade");
        request.Headers.TryAddWithoutValidation("Upgrade", PeerProtocol.UpgradeName);
        using CancellationTokenSource timeout = CancellationTokenSource.CreateLinkedTokenSource(_stopping.Token);
        timeout.CancelAfter(request.RequestUri?.Scheme == Uri.UriSchemeHttps ? TlsConnectTimeout : ConnectTimeout);
        HttpResponseMessage response = await AnswerAsync(request, timeout.Token);
        if (response.StatusCode == HttpStatusCode.SwitchingProtocols)
        {
            _url = url;
            return response;
        }

        if (response.StatusCode == HttpStatusCode.Gone)
        {
            _context.Events.RemovedHere();
        }

        // A 404 suggests an etcd member, which does not have this path.
        string hint = response.StatusCode == HttpStatusCode.NotFound
            ? "; does it still run etcd? All members must run Kapell, except during a move with --follow-etcd" : "";
        string why = $"{url} answered {(int)response.StatusCode}: {await _context.ReasonAsync(response, timeout.Token)}{hint}";
        response.Dispose();
        throw new IOException(why);
    }

    /// <summary>Sends on the stream until it breaks; always ends by throwing.</summary>
    private async Task ServeAsync(Stream stream)
    {
        using CancellationTokenSource broken = CancellationTokenSource.CreateLinkedTokenSource(_stopping.Token);
        Connection connection = new(stream, broken);
        lock (_lock)
        {
            _connection = connection;
        }

        Task watching = WatchForEndAsync(connection);
        Flush();
        try
        {
            while (true)
            {
                await Task.Delay(WriteLook, _context.Time, broken.Token);
                lock (_lock)
                {
                    if (_isSending && _context.Time.GetElapsedTime(_sendingSince) > WriteTimeout)
                    {
                        connection.Trouble = $"a write was stalled for {WriteTimeout.TotalSeconds} s";
                        break;
                    }
                }
            }
        }
        catch (OperationCanceledException)
        {
            // The stream broke, or this member is stopping.
        }

        lock (_lock)
        {
            _connection = null;
        }

        await broken.CancelAsync();
        await stream.DisposeAsync();
        await connection.Sending;
        await watching;
        lock (_lock)
        {
            _isSending = false;
        }

        throw new IOException(connection.Trouble ?? "the other side closed the stream");
    }

    // The peer never writes on this stream. The read only detects a close or an error immediately.
    private static async Task WatchForEndAsync(Connection connection)
    {
        try
        {
            byte[] nothing = new byte[1];
            while (await connection.Stream.ReadAsync(nothing, connection.Broken.Token) > 0)
            {
            }
        }
        catch (Exception e) when (e is IOException or OperationCanceledException or ObjectDisposedException)
        {
            // Treat a read error like a close.
        }

        await connection.Broken.CancelAsync();
    }

    private void DropWaiting()
    {
        bool any;
        lock (_lock)
        {
            any = _filling.WrittenCount > 0;
            _filling.ResetWrittenCount();
        }

        if (any)
        {
            _counts.SendFailed();
            _context.Events.Unreachable(_to);
        }
    }

    // Logs only changes of the connection state, not every retry.
    private void Say(string? trouble)
    {
        if (trouble == _lastTrouble && trouble is not null)
        {
            return;
        }

        _lastTrouble = trouble;
        if (trouble is null)
        {
            ServerLog.PeerConnected(_context.Logger, _to, _lane.ToString());
        }
        else
        {
            ServerLog.PeerTrouble(_context.Logger, _to, _lane.ToString(), trouble);
        }
    }

    /// <summary>The state of one connection of the lane.</summary>
    private sealed class Connection(Stream stream, CancellationTokenSource broken)
    {
        public Stream Stream => stream;

        public CancellationTokenSource Broken => broken;

        public Task Sending { get; set; } = Task.CompletedTask;

        public string? Trouble { get; set; }
    }
}
