using System.Buffers;
using System.Globalization;
using System.Text;

namespace Kapell.Transport.Probing;

/// <summary>Reads an HTTP/1 response, and owns its connection. What Go's net/http refuses is an <see cref="IOException"/>.</summary>
internal sealed class ProbeResponse(Stream connection, bool isToHead) : IDisposable
{
    private const int BufferBytes = 4096, HeadBytesMax = 1 << 20;
    private readonly MemoryStream _body = new();
    private byte[] _buffer = ArrayPool<byte>.Shared.Rent(BufferBytes);
    private int _start, _end; // of the unread bytes
    private int _lineBytesLeft = HeadBytesMax;
    private long? _length;
    private bool _isChunked, _isHttp10;

    public int Code { get; private set; }

    /// <summary>The code with its reason phrase, such as <c>200 OK</c>.</summary>
    public string Status { get; private set; } = "";

    public string? Location { get; private set; }

    public bool IsGzip { get; private set; }

    /// <summary>What <see cref="ReadBodyAsync"/> has read, also if it has failed.</summary>
    public ReadOnlySpan<byte> Body => _body.GetBuffer().AsSpan(0, (int)_body.Length);

    /// <summary>Reads up to the body of the first response that is not informational.</summary>
    public async ValueTask ReadHeadAsync(CancellationToken cancellation)
    {
        do
        {
            (_length, _isChunked, Location, IsGzip) = (null, false, null, false);
            TakeStatus(await ReadLineAsync(cancellation));
            while (await ReadLineAsync(cancellation) is { Length: > 0 } line)
            {
                TakeHeader(line);
            }
        }
        while (Code is >= 100 and < 200 and not 101);
    }

    /// <summary>Reads the body into <see cref="Body"/>, and stops after <paramref name="bytesMax"/>.</summary>
    public async ValueTask ReadBodyAsync(int bytesMax, CancellationToken cancellation)
    {
        if (isToHead || Code is 101 or 204 or 304)
        {
            return;
        }

        if (!_isChunked)
        {
            await CopyAsync((int)Math.Min(_length ?? bytesMax, bytesMax), mayEnd: _length is null, cancellation);
            return;
        }

        while (true)
        {
            string digits = (await ReadLineAsync(cancellation)).Split(';')[0].TrimEnd();
            Demand(uint.TryParse(digits, NumberStyles.AllowHexSpecifier, null, out uint size), "invalid byte in chunk length");
            await CopyAsync((int)Math.Min(size, bytesMax - _body.Length), mayEnd: false, cancellation);
            if (size == 0 || _body.Length == bytesMax)
            {
                return;
            }

            Demand((await ReadLineAsync(cancellation)).Length == 0, "malformed chunked encoding");
        }
    }

    public void Dispose()
    {
        connection.Dispose();
        ArrayPool<byte>.Shared.Return(_buffer);
        _buffer = [];
    }

    private static void Demand(bool isValid, string fault)
    {
        if (!isValid)
        {
            throw new IOException(fault);
        }
    }

    private void TakeStatus(string line)
    {
        Demand(line is ['H', 'T', 'T', 'P', '/', >= '0' and <= '9', '.', >= '0' and <= '9', ' ', ..], "malformed HTTP response");
        _isHttp10 = line.StartsWith("HTTP/1.0", StringComparison.Ordinal);
        Status = line["HTTP/1.1 ".Length..].TrimStart(' ');
        bool hasCode = Status is [_, _, _] or [_, _, _, ' ', ..] && !Status.AsSpan(0, 3).ContainsAnyExceptInRange('0', '9');
        Demand(hasCode, "malformed HTTP status code");
        Code = int.Parse(Status.AsSpan(0, 3), CultureInfo.InvariantCulture);
    }

    private void TakeHeader(ReadOnlySpan<char> line)
    {
        if (line[0] is ' ' or '\t')
        {
            return; // The line continues a folded value.
        }

        int colon = line.IndexOf(':');
        Demand(colon >= 0, "malformed MIME header: missing colon");
        ReadOnlySpan<char> name = line[..colon], value = line[(colon + 1)..].Trim();
        if (Ascii.EqualsIgnoreCase(name, "Content-Length"))
        {
            Demand(long.TryParse(value, NumberStyles.None, null, out long length) && length == (_length ?? length), "bad Content-Length");
            _length = length;
        }
        else if (Ascii.EqualsIgnoreCase(name, "Transfer-Encoding") && !_isHttp10)
        {
            _isChunked = Ascii.EqualsIgnoreCase(value, "chunked");
            Demand(_isChunked || value is "identity", "unsupported transfer encoding");
        }
        else if (Ascii.EqualsIgnoreCase(name, "Location"))
        {
            Location ??= value.ToString();
        }
        else if (Ascii.EqualsIgnoreCase(name, "Content-Encoding"))
        {
            IsGzip = Ascii.EqualsIgnoreCase(value, "gzip");
        }
    }

    private async ValueTask CopyAsync(int count, bool mayEnd, CancellationToken cancellation)
    {
        while (count > 0 && (_start < _end || await FillAsync(cancellation)))
        {
            int taken = Math.Min(count, _end - _start);
            _body.Write(_buffer, _start, taken);
            _start += taken;
            count -= taken;
        }

        Demand(count == 0 || mayEnd, "unexpected EOF");
    }

    private async ValueTask<string> ReadLineAsync(CancellationToken cancellation)
    {
        while (true)
        {
            int length = _buffer.AsSpan(_start.._end).IndexOf((byte)'\n');
            Demand((length < 0 ? _end - _start : length) < _lineBytesLeft, "server response headers exceeded 1 MiB");
            if (length >= 0)
            {
                string line = Encoding.UTF8.GetString(_buffer.AsSpan(_start, length).TrimEnd((byte)'\r'));
                _start += length + 1;
                _lineBytesLeft -= length + 1;
                return line;
            }

            Demand(await FillAsync(cancellation), Code == 0 ? "EOF" : "unexpected EOF");
        }
    }

    /// <returns>False at the end of the stream.</returns>
    private async ValueTask<bool> FillAsync(CancellationToken cancellation)
    {
        int unread = _end - _start;
        byte[] former = _buffer;
        _buffer = unread < former.Length ? former : ArrayPool<byte>.Shared.Rent(2 * unread);
        former.AsSpan(_start, unread).CopyTo(_buffer);
        (_start, _end) = (0, unread);
        _end += await connection.ReadAsync(_buffer.AsMemory(unread), cancellation);
        return _end > unread;
    }
}
