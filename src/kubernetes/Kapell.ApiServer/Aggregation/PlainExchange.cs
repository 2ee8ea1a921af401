using System.Buffers;
using System.Globalization;
using System.Text;
using Kapell.ApiServer.Subresources;

namespace Kapell.ApiServer.Aggregation;

/// <summary>
/// Sends one HTTP/1.1 request on its own connection. HttpClient joins all values of a header into one line, but aggregated API servers need
/// one X-Remote-Group line per group.
/// </summary>
internal static class PlainExchange
{
    private const int BufferBytes = 32 * 1024;

    /// <param name="body">The request body, or null.</param>
    /// <param name="length">The body's length in bytes. Null: the body is sent chunked.</param>
    /// <returns>The response head, and a stream that ends with the response body.</returns>
    public static async Task<(ResponseHead Head, Stream Body)> SendAsync(
        Stream connection, string method, string path, IEnumerable<(string Name, string Value)> headers, Stream? body, long? length,
        CancellationToken cancellation)
    {
        RequestHead head = new RequestHead(method, path).Add("Connection", "close");
        foreach ((string name, string value) in headers)
        {
            head.Add(name, value);
        }

        if (body is not null)
        {
            _ = length is { } known ? head.Add("Content-Length", known.ToString(CultureInfo.InvariantCulture))
                : head.Add("Transfer-Encoding", "chunked");
        }

        await connection.WriteAsync(head.ToBytes(), cancellation);
        if (body is not null)
        {
            await SendBodyAsync(connection, body, length is null, cancellation);
        }

        await connection.FlushAsync(cancellation);
        ResponseHead answer = await ResponseHead.ReadAsync(connection, cancellation);
        return (answer, new PlainBody(connection, answer, method == "HEAD"));
    }

    private static async Task SendBodyAsync(Stream connection, Stream body, bool isChunked, CancellationToken cancellation)
    {
        byte[] buffer = ArrayPool<byte>.Shared.Rent(BufferBytes);
        try
        {
            while (await body.ReadAsync(buffer, cancellation) is int count and > 0)
            {
                if (isChunked)
                {
                    await connection.WriteAsync(Encoding.ASCII.GetBytes($"{count:x}\r\n"), cancellation);
                }

                await connection.WriteAsync(buffer.AsMemory(0, count), cancellation);
                if (isChunked)
                {
                    await connection.WriteAsync("\r\n"u8.ToArray(), cancellation);
                }
            }

            if (isChunked)
            {
                await connection.WriteAsync("0\r\n\r\n"u8.ToArray(), cancellation);
            }
        }
        finally
        {
            ArrayPool<byte>.Shared.Return(buffer);
        }
    }
}
