using System.Buffers;
using System.Text;
using Kapell.Transport.Tls;

namespace Kapell.Hosting;

/// <summary>The first bytes of a connection to the router, with the host name in them.</summary>
/// <param name="Host">Empty if the client names none.</param>
/// <param name="Unsent">The bytes that were read, and belong to the cluster.</param>
internal sealed record Greeting(string Host, bool IsHttp, byte[] Unsent)
{
    public const int BytesMax = 32 << 10;
    private const byte Handshake = 22;

    /// <summary>The answer for an unknown host: 404, or the TLS alert unrecognized_name, which says more than "EOF".</summary>
    public byte[] Refusal =>
        IsHttp ? [.. "HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"u8] : [21, 3, 3, 0, 2, 2, 112];

    /// <summary>Reads a TLS ClientHello, the head of an HTTP request, or a node's line with the name before its TLS.</summary>
    public static async Task<Greeting> ReadAsync(Stream client, CancellationToken cancellation)
    {
        byte[] bytes = new byte[BytesMax];
        for (int length = 0; length < bytes.Length;)
        {
            length += await client.ReadAtLeastAsync(bytes.AsMemory(length), 1, throwOnEndOfStream: true, cancellation);
            if (Parse(bytes.AsMemory(0, length)) is { } greeting)
            {
                return greeting;
            }
        }

        return new Greeting("", IsHttp: false, []);
    }

    /// <returns>Null if more bytes are needed.</returns>
    private static Greeting? Parse(ReadOnlyMemory<byte> read)
    {
        ReadOnlySpan<byte> bytes = read.Span;
        if (bytes[0] == Handshake)
        {
            return ClientHello.ServerName(new ReadOnlySequence<byte>(read)) is { } name ? new(name, IsHttp: false, [.. bytes]) : null;
        }

        int lineEnd = bytes.IndexOf((byte)'\n');
        if (lineEnd >= 0 && !bytes[..lineEnd].Contains((byte)' '))
        {
            return new Greeting(Encoding.ASCII.GetString(bytes[..lineEnd]), IsHttp: false, [.. bytes[(lineEnd + 1)..]]);
        }

        int headEnd = bytes.IndexOf("\r\n\r\n"u8);
        if (headEnd < 0)
        {
            return null;
        }

        string[] hosts = [.. Encoding.ASCII.GetString(bytes[..headEnd]).Split("\r\n")
            .Where(static line => line.StartsWith("host:", StringComparison.OrdinalIgnoreCase))];
        return new Greeting(hosts is [var only] ? only.Split(':')[1].Trim() : "", IsHttp: true, [.. bytes]);
    }
}
