using System.Buffers;
using System.Globalization;
using Kapell.Transport.Http2;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;

namespace Kapell.ApiServer.Transport;

/// <summary>Checks the headers of a response, and encodes them as an HPACK block.</summary>
internal static class ResponseHeaders
{
    private const int CacheControl = 24, ContentLength = 28, ContentType = 31, Date = 33; // in the static table (RFC 7541, appendix A)
    private const byte NoTable = 0x20; // sets the dynamic table's size to 0; a client that lowers its limit demands an update (§4.2)
    private static readonly SearchValues<char> Controls =
        SearchValues.Create([.. Enumerable.Range(0, ' ').Select(static c => c == '\t' ? '\x7f' : (char)c)]);

    private static Tuple<long, string> _date = new(0, "");

    [ThreadStatic]
    private static ArrayBufferWriter<byte>? _block;

    /// <summary>The block of the status 100.</summary>
    public static ReadOnlySpan<byte> Continue => [NoTable, 0x08, 3, (byte)'1', (byte)'0', (byte)'0'];

    /// <exception cref="InvalidOperationException">A header is malformed. It is removed, so that an error can be sent.</exception>
    public static void Check(HeaderDictionary headers)
    {
        foreach ((string name, StringValues values) in headers)
        {
            bool isMalformed = name.Length == 0 || name.AsSpan().ContainsAnyExcept(RequestHeaders.Token);
            foreach (string? value in values)
            {
                isMalformed |= value.AsSpan().ContainsAny(Controls);
            }

            if (isMalformed)
            {
                headers.Remove(name);
                throw new InvalidOperationException("a header of the response has a character that HTTP forbids");
            }
        }
    }

    /// <returns>The block, which is valid until this thread's next call.</returns>
    public static ReadOnlySpan<byte> Encode(int status, HeaderDictionary headers, DateTimeOffset now)
    {
        ArrayBufferWriter<byte> block = _block ??= new(1024);
        block.ResetWrittenCount();
        block.Write([NoTable]);
        HpackWriter.Status(block, status);
        bool hasDate = false;
        foreach ((string name, StringValues values) in headers)
        {
            int index = name switch
            {
                "Cache-Control" => CacheControl,
                "Content-Length" => ContentLength,
                "Content-Type" => ContentType,
                _ => 0
            };
            string lower = index > 0 ? "" : name.ToLowerInvariant();
            hasDate |= lower == "date";
            foreach (string? value in values)
            {
                if (index > 0)
                {
                    HpackWriter.Write(block, index, value ?? "");
                }
                else if (lower is not ("connection" or "keep-alive" or "proxy-connection" or "transfer-encoding" or "upgrade"))
                {
                    HpackWriter.Write(block, lower, value ?? "");
                }
            }
        }

        if (!hasDate)
        {
            long second = now.ToUnixTimeSeconds();
            Tuple<long, string> date = _date.Item1 == second ? _date : _date = new(second, now.ToString("r", CultureInfo.InvariantCulture));
            HpackWriter.Write(block, Date, date.Item2);
        }

        return block.WrittenSpan;
    }
}
