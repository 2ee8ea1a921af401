using System.Buffers;

namespace Kapell.Transport.Http2;

/// <summary>One request and its response. The incoming half belongs to the connection's reader, the outgoing half to its output.</summary>
internal sealed class Http2Stream(int id, int sendWindow, List<HpackHeader> headers)
{
    private CancellationTokenSource? _ending;
    private Queue<Outgoing>? _outgoing;
    private bool _isOver;

    public int Id => id;

    public IReadOnlyList<HpackHeader> Headers => headers;

    /// <summary>The application's receiver of the request body.</summary>
    public IHttp2Request? Request { get; set; }

    public bool IsReceiveClosed { get; set; }

    /// <summary>The released bytes that no WINDOW_UPDATE has announced yet; guarded by the lock of <see cref="ReceiveWindows"/>.</summary>
    public int Unacknowledged { get; set; }

    // Send state; guarded by the output's lock.
    public Queue<Outgoing> Outgoing => _outgoing ??= new Queue<Outgoing>(2);

    /// <summary>Checks for queued messages without allocating the queue, which most streams never need.</summary>
    public bool OutgoingIsEmpty => _outgoing is not { Count: > 0 };

    public long SendWindow { get; set; } = sendWindow;

    public long OutgoingBytes { get; set; }

    /// <summary>True while data waits for the stream's window or for room on the connection.</summary>
    public bool IsBlocked { get; set; }

    /// <summary>True while the stream is in the output's queue of blocked streams.</summary>
    public bool IsQueued { get; set; }

    public bool IsSendClosed { get; set; }

    /// <summary>The client's grpc-timeout, once the application has parsed it; null for none.</summary>
    public TimeSpan? Timeout { get; set; }

    /// <summary>The <c>TimeProvider</c> timestamp at which the client's timeout expires; 0 for none.</summary>
    public long Deadline { get; set; }

    /// <summary>Cancelled when the stream is reset, the connection closes or the deadline passes.</summary>
    public CancellationToken Ending
    {
        get
        {
            lock (this)
            {
                if (_ending is null)
                {
                    _ending = new CancellationTokenSource();
                    if (_isOver)
                    {
                        _ending.Cancel();
                    }
                }

                return _ending.Token;
            }
        }
    }

    public bool IsOver => Volatile.Read(ref _isOver);

    /// <summary>Cancels the stream. Idempotent and callable from any thread.</summary>
    public void Cancel()
    {
        CancellationTokenSource? ending;
        lock (this)
        {
            if (_isOver)
            {
                return;
            }

            _isOver = true;
            ending = _ending;
        }

        // Callbacks must not run on the connection's thread.
        ending?.CancelAsync();
    }

    public HpackHeader? Find(ReadOnlySpan<byte> name)
    {
        foreach (HpackHeader header in headers)
        {
            if (header.Is(name))
            {
                return header;
            }
        }

        return null;
    }
}

/// <summary>Receives the body of a request. Called by the connection's reader, so it must not block.</summary>
internal interface IHttp2Request
{
    /// <summary>
    /// Receives part of the body, valid only during the call. Returns false if the request was refused and the stream is finished.
    /// </summary>
    bool Data(ReadOnlySequence<byte> piece);

    /// <summary>Called when the request body is complete (END_STREAM).</summary>
    void End();

    /// <summary>Called when the stream is reset, times out or loses its connection.</summary>
    void Abort();

    /// <summary>Called on shutdown, possibly more than once. An endless call must end now, with a status that gives the reason.</summary>
    void ServerStops();
}
