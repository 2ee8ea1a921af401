using System.Globalization;
using System.Text;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Extensions.Primitives;

namespace Kapell.Network.Direct;

/// <summary>Reads the HTTP/1 responses of one connection (RFC 9112) into Kestrel's responses, which frames them anew.</summary>
/// <param name="progressed">Called before each further read of a response that has begun.</param>
internal sealed class ResponseRelay(Stream backend, Action progressed)
{
    private const int BufferBytes = 16 << 10, HeadBytesMax = 128 << 10, HeadLinesMax = 500;
    private byte[] _buffer = new byte[BufferBytes];
    private int _start, _end, _lineBytes, _lines;
    private string? _lastName; // of the header that a folded line would continue
    private bool _isChunked, _closes;
    private string? _reason;
    private long? _length;

    /// <summary>True if the backend has sent a byte of the response that is being read.</summary>
    public bool HasBegun { get; private set; }

    /// <returns>True if the connection can take another request.</returns>
    /// <exception cref="IOException">The response is malformed or incomplete.</exception>
    public async ValueTask<bool> RelayAsync(HttpResponse to, bool isHead, CancellationToken cancellation)
    {
        int status = 0;
        for ((_lineBytes, _lines) = (0, 0); !TryReadHead(to.Headers, ref status);)
        {
            Demand(Took(await backend.ReadAsync(Room(), CancellationToken.None)), "ends in its head");
        }

        to.StatusCode = status;
        if (_reason is not null)
        {
            to.HttpContext.Features.GetRequiredFeature<IHttpResponseFeature>().ReasonPhrase = _reason;
        }

        bool mustBeEmpty = status is StatusCodes.Status204NoContent or StatusCodes.Status205ResetContent;
        to.ContentLength = _isChunked || mustBeEmpty ? null : _length;
        if (isHead || mustBeEmpty || status == StatusCodes.Status304NotModified)
        {
            // Some servers send a body all the same, which must not pass for the next response.
            _closes |= _isChunked || _length > 0 || (_length is null && (isHead || status == StatusCodes.Status205ResetContent));
        }
        else
        {
            _closes |= _isChunked == _length.HasValue;
            if (_length is null && _start == _end)
            {
                await to.BodyWriter.FlushAsync(cancellation); // A stream's first bytes may be far off.
            }

            await (_isChunked ? RelayChunksAsync(to, cancellation) : RelayBytesAsync(to, _length, cancellation));
        }

        HasBegun = false;
        return !_closes && _start == _end;
    }

    private static void Demand(bool holds, string fault)
    {
        if (!holds)
        {
            throw new IOException("the backend's response " + fault);
        }
    }

    private static (string Name, string Value) Field(ReadOnlySpan<byte> line)
    {
        int colon = line.IndexOf((byte)':');
        string name = Encoding.Latin1.GetString(line[..Math.Max(0, colon)].TrimEnd(" \t"u8));
        string value = Encoding.Latin1.GetString(line[(colon + 1)..].Trim(" \t"u8));
        Demand(HeaderRules.IsValid(name, value), "has an invalid header");
        return (name, value);
    }

    /// <param name="status">Zero before the status line. Interim responses are skipped.</param>
    private bool TryReadHead(IHeaderDictionary headers, ref int status)
    {
        while (TryReadLine(out ReadOnlyMemory<byte> read))
        {
            ReadOnlySpan<byte> line = read.Span;
            if (status == 0)
            {
                Demand(line.Length >= 12 && line.StartsWith("HTTP/1."u8) && line[8] == ' ' && line[12..] is [] or [(byte)' ', ..]
                    && int.TryParse(line[9..12], NumberStyles.None, CultureInfo.InvariantCulture, out status)
                    && status is >= 100 and not StatusCodes.Status101SwitchingProtocols, "has no status line");
                (_isChunked, _closes, _length, _lastName) = (false, line[7] != '1', null, null);
                ReadOnlySpan<byte> reason = line[12..].Trim((byte)' ');
                _reason = reason.SequenceEqual("OK"u8) || reason.ContainsAnyExceptInRange((byte)' ', (byte)'~') ? null
                    : Encoding.ASCII.GetString(reason);
            }
            else if (status < StatusCodes.Status200OK)
            {
                status = line.IsEmpty ? 0 : status;
            }
            else if (line.IsEmpty)
            {
                return true;
            }
            else
            {
                TakeHeader(headers, line);
            }
        }

        return false;
    }

    private void TakeHeader(IHeaderDictionary headers, ReadOnlySpan<byte> line)
    {
        if (line[0] is (byte)' ' or (byte)'\t' && _lastName is { } folded)
        {
            string?[] values = [.. headers[folded]];
            values[^1] += " " + Field([.. "a:"u8, .. line]).Value;
            headers[folded] = values;
            return;
        }

        (string name, string value) = Field(line);
        _lastName = null;
        if (name.Equals("Content-Length", StringComparison.OrdinalIgnoreCase))
        {
            Demand(long.TryParse(value, NumberStyles.None, CultureInfo.InvariantCulture, out long length) && (_length ??= length) == length,
                "has no single length");
        }
        else if (!HeaderRules.HopByHop.Contains(name))
        {
            headers[_lastName = name] = StringValues.Concat(headers[name], value);
        }
        else if (name.Equals("Transfer-Encoding", StringComparison.OrdinalIgnoreCase))
        {
            _isChunked = value.Equals("chunked", StringComparison.OrdinalIgnoreCase);
            Demand(_isChunked || value.Equals("identity", StringComparison.OrdinalIgnoreCase), "has an unknown transfer coding");
        }
        else if (name.Equals("Connection", StringComparison.OrdinalIgnoreCase))
        {
            _closes |= value.Contains("close", StringComparison.OrdinalIgnoreCase);
        }
    }

    /// <param name="count">Null for all bytes until the connection ends.</param>
    private async ValueTask RelayBytesAsync(HttpResponse to, long? count, CancellationToken cancellation)
    {
        for (long left = count ?? long.MaxValue; left > 0;)
        {
            if (_start == _end && !Took(await backend.ReadAsync(Room(), CancellationToken.None)))
            {
                Demand(count is null, "ends in its body");
                return;
            }

            int piece = (int)Math.Min(left, _end - _start);
            await to.BodyWriter.WriteAsync(_buffer.AsMemory(_start, piece), cancellation);
            (_start, left) = (_start + piece, left - piece);
        }
    }

    private async ValueTask RelayChunksAsync(HttpResponse to, CancellationToken cancellation)
    {
        while (ChunkSize((await ReadLineAsync()).Span) is > 0 and var size)
        {
            await RelayBytesAsync(to, size, cancellation);
            Demand((await ReadLineAsync()).IsEmpty, "has a chunk that is too long");
        }

        IHeaderDictionary? trailers = to.HttpContext.Features.Get<IHttpResponseTrailersFeature>()?.Trailers;
        while (await ReadLineAsync() is { IsEmpty: false } line)
        {
            if (Field(line.Span) is var (name, value) && !HeaderRules.HopByHop.Contains(name))
            {
                trailers?.Append(name, value);
            }
        }
    }

    private long ChunkSize(ReadOnlySpan<byte> line)
    {
        (_lineBytes, _lines) = (0, 0);
        ReadOnlySpan<byte> digits = line.IndexOf((byte)';') is >= 0 and var extension ? line[..extension] : line;
        Demand(long.TryParse(digits.TrimEnd(" \t"u8), NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out long size)
            && size >= 0, "has a chunk without a size");
        return size;
    }

    private async ValueTask<ReadOnlyMemory<byte>> ReadLineAsync()
    {
        ReadOnlyMemory<byte> line;
        while (!TryReadLine(out line))
        {
            Demand(Took(await backend.ReadAsync(Room(), CancellationToken.None)), "ends in its body");
        }

        return line;
    }

    private bool TryReadLine(out ReadOnlyMemory<byte> line)
    {
        int length = _buffer.AsSpan(_start.._end).IndexOf((byte)'\n');
        Demand(_lineBytes + (length < 0 ? _end - _start : length) < HeadBytesMax, "has too many bytes of headers");
        Demand(length < 0 || ++_lines <= HeadLinesMax, "has too many headers");
        line = length <= 0 ? default : _buffer.AsMemory(_start, _buffer[_start + length - 1] == '\r' ? length - 1 : length);
        (_start, _lineBytes) = (_start + length + 1, _lineBytes + length + 1);
        return length >= 0;
    }

    private Memory<byte> Room()
    {
        if (HasBegun)
        {
            progressed();
        }

        byte[] next = _end - _start == _buffer.Length ? new byte[2 * _buffer.Length] : _buffer;
        _buffer.AsSpan(_start.._end).CopyTo(next);
        (_buffer, _start, _end) = (next, 0, _end - _start);
        return _buffer.AsMemory(_end);
    }

    private bool Took(int count)
    {
        _end += count;
        HasBegun |= count > 0;
        return count > 0;
    }
}
