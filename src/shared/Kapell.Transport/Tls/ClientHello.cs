using System.Buffers;
using System.Text;

namespace Kapell.Transport.Tls;

/// <summary>Reads the server name (SNI) from the first bytes of a TLS connection. RFC 8446, 4.1.2, and RFC 6066, 3.</summary>
internal static class ClientHello
{
    private const int BytesMax = 32 << 10;
    private const byte Handshake = 22;

    /// <summary>Finds the server name in the bytes that have arrived.</summary>
    /// <returns>Null if more bytes are needed; empty if the bytes have no server name.</returns>
    public static string? ServerName(ReadOnlySequence<byte> received)
    {
        List<byte> message = [];
        ReadOnlySpan<byte> records = received.Slice(0, Math.Min(received.Length, BytesMax)).ToArray();

        // A record is its type, version and length, and holds a fragment of the message.
        while (records is [Handshake, _, _, var high, var low, ..] && 5 + (high << 8) + low is var end && end <= records.Length)
        {
            message.AddRange(records[5..end]);
            records = records[end..];
            if (message.Count >= 4 && message.Count >= 4 + (message[1] << 16) + (message[2] << 8) + message[3])
            {
                return NameIn([.. message]);
            }
        }

        return records is [] or [Handshake, ..] && received.Length < BytesMax ? null : "";
    }

    private static string NameIn(ReadOnlySpan<byte> hello)
    {
        hello = hello[Math.Min(hello.Length, 4 + 2 + 32)..]; // type and length, version, random
        Vector(ref hello, 1); // session ID
        Vector(ref hello, 2); // cipher suites
        Vector(ref hello, 1); // compression methods
        for (ReadOnlySpan<byte> extensions = Vector(ref hello, 2); extensions.Length > 2;)
        {
            bool isServerName = extensions is [0, 0, ..];
            extensions = extensions[2..];
            ReadOnlySpan<byte> data = Vector(ref extensions, 2);
            if (isServerName && Vector(ref data, 2) is [0, .. var host])
            {
                return Encoding.ASCII.GetString(Vector(ref host, 2));
            }
        }

        return "";
    }

    /// <summary>Takes a field that begins with its length. A truncated field ends with the data.</summary>
    private static ReadOnlySpan<byte> Vector(scoped ref ReadOnlySpan<byte> data, int lengthBytes)
    {
        int length = data.Length < lengthBytes ? 0 : lengthBytes == 1 ? data[0] : (data[0] << 8) + data[1];
        int end = Math.Min(data.Length, lengthBytes + length);
        ReadOnlySpan<byte> field = data[Math.Min(end, lengthBytes)..end];
        data = data[end..];
        return field;
    }
}
