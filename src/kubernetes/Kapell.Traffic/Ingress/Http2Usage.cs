using System.Buffers.Binary;

namespace Kapell.Traffic.Ingress;

/// <summary>
/// Estimates the memory of an HTTP/2 connection from its frames (RFC 9113). A stream outlives its handler while the client takes no
/// response, so only the frames tell which are open. Not thread-safe.
/// </summary>
/// <param name="windowBytes">The connection's flow-control window for the bodies of requests.</param>
internal sealed class Http2Usage(int windowBytes, TimeProvider time)
{
    private const int StreamBytes = 6 << 10, StreamsMax = 100; // the latter is Kestrel's default
    private const int PrefaceBytes = 24, HeaderBytes = 9;
    private const byte Data = 0, Headers = 1, Reset = 3, EndStream = 1, EndHeaders = 4;

    /// <summary>Kestrel keeps a finished stream, with its headers, for five seconds.</summary>
    private static readonly TimeSpan PooledFor = TimeSpan.FromSeconds(10);

    private readonly Dictionary<int, long> _open = []; // each with the bytes of its request's body that are unread
    private readonly HashSet<int> _answering = [];
    private readonly Direction _received = new() { Skip = PrefaceBytes }, _sent = new();
    private long _data, _peakAt;
    private int _lastStream, _peak;

    /// <summary>True once a head has had several frames. HPACK expands a few bytes of an unfinished one into the largest.</summary>
    public bool HadSplitHead { get; private set; }

    /// <summary>The memory of the largest head, which each stream may hold.</summary>
    public long LargestHead { get; set; }

    /// <summary>The bytes of the requests' bodies that have arrived, and wait for their handlers.</summary>
    public long UnreadBytes => Math.Min(_data, windowBytes);

    /// <summary>True while a response has begun, and may need the client's WINDOW_UPDATE to go on.</summary>
    public bool IsAnswering => _answering.Count > 0;

    /// <summary>Returns the memory of the streams and their heads, which falls also without a frame.</summary>
    public long MeasureStreams()
    {
        UpdatePeak();
        return Math.Min(_peak, StreamsMax) * (StreamBytes + LargestHead);
    }

    public void NoteRead(int stream, int bytes)
    {
        if (_open.ContainsKey(stream))
        {
            _open[stream] -= bytes;
            _data -= bytes;
        }
    }

    /// <summary>Takes the next bytes of one direction, in any pieces.</summary>
    public void Scan(ReadOnlySpan<byte> bytes, bool isReceived)
    {
        Direction direction = isReceived ? _received : _sent;
        while (direction.Skip < bytes.Length)
        {
            bytes = bytes[direction.Skip..];
            int count = Math.Min(bytes.Length, HeaderBytes - direction.Filled);
            bytes[..count].CopyTo(direction.Header.AsSpan(direction.Filled));
            direction.Skip = count;
            direction.Filled = (direction.Filled + count) % HeaderBytes;
            if (direction.Filled == 0)
            {
                direction.Skip += Note(direction.Header, isReceived);
            }
        }

        direction.Skip -= bytes.Length;
    }

    /// <returns>The length of the frame's payload.</returns>
    private int Note(byte[] header, bool isReceived)
    {
        (int length, byte type, byte flags) = ((int)(BinaryPrimitives.ReadUInt32BigEndian(header) >> 8), header[3], header[4]);
        int stream = BinaryPrimitives.ReadInt32BigEndian(header.AsSpan(5)) & int.MaxValue;
        HadSplitHead |= isReceived && type == Headers && (flags & EndHeaders) == 0;
        if (type == Reset || (!isReceived && type is Data or Headers && (flags & EndStream) != 0))
        {
            _data -= _open.Remove(stream, out long data) ? data : 0;
            _answering.Remove(stream);
        }
        else if (!isReceived && type == Headers && _open.ContainsKey(stream))
        {
            _answering.Add(stream);
        }
        else if (isReceived && type == Headers && stream > _lastStream)
        {
            (_open[stream], _lastStream) = (0, stream);
        }
        else if (isReceived && type == Data && _open.ContainsKey(stream))
        {
            _open[stream] += length;
            _data += length;
        }

        UpdatePeak();
        return length;
    }

    private void UpdatePeak()
    {
        if (_open.Count >= _peak || time.GetElapsedTime(_peakAt) > PooledFor)
        {
            (_peak, _peakAt) = (_open.Count, time.GetTimestamp());
        }
    }

    private sealed class Direction
    {
        public byte[] Header { get; } = new byte[HeaderBytes];

        /// <summary>The bytes of the header that have arrived.</summary>
        public int Filled { get; set; }

        /// <summary>The bytes before the next one of a header.</summary>
        public int Skip { get; set; }
    }
}
