using System.Globalization;
using System.Text;
using Kapell.ApiServer.Subresources;
using Kapell.Base;

namespace Kapell.ApiServer.Aggregation;

/// <summary>
/// The body of an HTTP/1.1 response, delimited by Content-Length, chunked encoding or connection close (RFC 9112, 6.3). Owns the
/// connection.
/// </summary>
internal sealed class PlainBody : FlowingStream
{
    private const int LineMax = 4096;
    private readonly Stream _connection;
    private readonly bool _isChunked;
    private ReadOnlyMemory<byte> _early; // body bytes that were read together with the response head
    private long _left; // bytes left in the body or the current chunk; -1 between chunks

    public PlainBody(Stream connection, ResponseHead head, bool isHeadRequest)
    {
        _connection = connection;
        _early = head.Rest;
        _isChunked = Value(head, "Transfer-Encoding").Contains("chunked", StringComparison.OrdinalIgnoreCase);
        bool isEmpty = isHeadRequest || head.Code is < 200 or 204 or 304;
        _left = isEmpty ? 0 : _isChunked ? -1
            : long.TryParse(Value(head, "Content-Length"), NumberStyles.None, CultureInfo.InvariantCulture, out long length) ? length
            : long.MaxValue;
    }

    public override bool CanRead => true;

    public override async ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
    {
        if (_left < 0)
        {
            await NextChunkAsync(cancellationToken);
        }

        if (_left == 0 || buffer.Length == 0)
        {
            return 0;
        }

        int count = await TakeAsync(buffer[..(int)Math.Min(buffer.Length, _left)], cancellationToken);
        if (count == 0 && _left < long.MaxValue)
        {
            throw new IOException("the backend closed the connection in the middle of its answer");
        }

        _left -= _left == long.MaxValue ? 0 : count;
        if (_isChunked && _left == 0)
        {
            await LineAsync(cancellationToken); // the CRLF after the chunk's data
            _left = -1;
        }

        return count;
    }

    public override async ValueTask DisposeAsync()
    {
        await _connection.DisposeAsync();
        await base.DisposeAsync();
    }

    protected override void Dispose(bool disposing)
    {
        if (disposing)
        {
            _connection.Dispose();
        }

        base.Dispose(disposing);
    }

    private static string Value(ResponseHead head, string name) =>
        head.Headers.FirstOrDefault(h => h.Name.Equals(name, StringComparison.OrdinalIgnoreCase)).Value ?? "";

    private async Task NextChunkAsync(CancellationToken cancellation)
    {
        string size = (await LineAsync(cancellation)).Split(';')[0].Trim();
        _left = long.TryParse(size, NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out long length) && length >= 0
            ? length : throw new IOException("the backend's response has a chunk without a valid length");
    }

    private async Task<string> LineAsync(CancellationToken cancellation)
    {
        StringBuilder line = new();
        byte[] one = new byte[1];
        while (line.Length < LineMax && await TakeAsync(one, cancellation) == 1)
        {
            if (one[0] == '\n')
            {
                return line.ToString().TrimEnd('\r');
            }

            line.Append((char)one[0]);
        }

        throw new IOException("the backend's answer ends within a line");
    }

    private async ValueTask<int> TakeAsync(Memory<byte> buffer, CancellationToken cancellation)
    {
        if (_early.Length == 0)
        {
            return await _connection.ReadAsync(buffer, cancellation);
        }

        int count = Math.Min(buffer.Length, _early.Length);
        _early[..count].CopyTo(buffer);
        _early = _early[count..];
        return count;
    }
}
