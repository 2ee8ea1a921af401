using System.Text;

namespace Kapell.Lab.Members;

/// <summary>
/// Identifies the caller of a peer connection from its first HTTP request. On loopback all members have the same source address, but etcd's
/// peer protocol sends the caller's URLs in the X-PeerURLs header.
/// </summary>
internal static class PeerRequestHeaders
{
    private const string UrlsHeader = "X-PeerURLs:";
    private const int BytesMax = 16 << 10;
    private static readonly byte[] End = "\r\n\r\n"u8.ToArray();

    /// <summary>Reads until the HTTP headers are complete. The result may include bytes after the headers.</summary>
    /// <returns>The bytes read, or null if the connection closed early or the headers are too long.</returns>
    public static async Task<byte[]?> ReadAsync(Stream stream, CancellationToken cancellation)
    {
        byte[] buffer = new byte[BytesMax];
        int length = 0;
        while (length < BytesMax && await stream.ReadAsync(buffer.AsMemory(length), cancellation) is int read and > 0)
        {
            length += read;
            if (buffer.AsSpan(0, length).IndexOf(End) >= 0)
            {
                return buffer[..length];
            }
        }

        return null;
    }

    /// <summary>Returns the caller's peer URLs; empty if the header is missing.</summary>
    public static IReadOnlyList<string> CallerUrls(ReadOnlySpan<byte> head)
    {
        string text = Encoding.Latin1.GetString(head[..(head.IndexOf(End) + 2)]);
        string? line = text.Split("\r\n").FirstOrDefault(static l => l.StartsWith(UrlsHeader, StringComparison.OrdinalIgnoreCase));
        return line is null ? []
            : line[UrlsHeader.Length..].Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries);
    }
}
