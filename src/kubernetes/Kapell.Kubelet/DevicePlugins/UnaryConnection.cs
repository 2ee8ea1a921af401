using System.Buffers.Binary;
using System.Text;

namespace Kapell.Kubelet.DevicePlugins;

/// <summary>
/// Serves one HTTP/2 connection (RFC 9113) to a socket that has a single gRPC method, so request headers are not decoded. Kestrel cannot do
/// this: it refuses an <c>:authority</c> that is no host name, and NVIDIA's plugin sends the socket's path.
/// </summary>
/// <param name="call">Takes a request's body, and returns an error message, or null for an empty response message.</param>
internal sealed class UnaryConnection(Stream stream, Func<byte[], CancellationToken, Task<string?>> call)
{
    /// <summary>The length of a gRPC message's prefix: the compression flag and the message's length.</summary>
    public const int PrefixBytes = 5;

    private const byte Data = 0, Headers = 1, Reset = 3, Settings = 4, Ping = 6, WindowUpdate = 8;
    private const byte EndStream = 1, Acknowledged = 1, EndHeaders = 4, Padded = 8;
    private const int FrameHeadBytes = 9, FrameBytesMax = 16 << 10, BodyBytesMax = 60 << 10, StreamsMax = 100, MessageCharsMax = 1000;
    private readonly Dictionary<int, List<byte>> _bodies = [];

    private static ReadOnlySpan<byte> Preface => "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"u8;

    /// <summary>Answers requests, one at a time, until the client closes the connection.</summary>
    /// <exception cref="IOException">The connection broke, or the client does not speak HTTP/2.</exception>
    public async Task RunAsync(CancellationToken cancellation)
    {
        byte[] preface = new byte[Preface.Length], head = new byte[FrameHeadBytes];
        await SendAsync(Settings, 0, 0, [], cancellation);
        if (await stream.ReadAtLeastAsync(preface, preface.Length, throwOnEndOfStream: false, cancellation) == 0)
        {
            return; // a plugin that only checks whether the socket is there
        }

        Require(Preface.SequenceEqual(preface), "the client does not speak HTTP/2");
        while (await stream.ReadAtLeastAsync(head, head.Length, throwOnEndOfStream: false, cancellation) == head.Length)
        {
            int length = (int)(BinaryPrimitives.ReadUInt32BigEndian(head) >> 8);
            Require(length <= FrameBytesMax, $"a frame has {length} bytes");
            byte[] payload = new byte[length];
            await stream.ReadExactlyAsync(payload, cancellation);
            await HandleAsync(head[3], head[4], BinaryPrimitives.ReadInt32BigEndian(head.AsSpan(5)) & int.MaxValue, payload, cancellation);
        }
    }

    private static void Require(bool holds, string why)
    {
        if (!holds)
        {
            throw new IOException(why);
        }
    }

    /// <summary>Encodes header fields as literals that change no table (RFC 7541, 6.2.2).</summary>
    private static byte[] Fields(params string[] namesAndValues)
    {
        List<byte> block = [];
        for (int i = 0; i < namesAndValues.Length; i++)
        {
            block.AddRange(i % 2 == 0 ? [0] : []);
            int length = namesAndValues[i].Length;
            block.Add((byte)Math.Min(length, 127));
            for (int rest = length - 127; rest >= 0; rest = rest < 128 ? -1 : rest >> 7)
            {
                block.Add((byte)(rest < 128 ? rest : (rest & 127) | 128));
            }

            block.AddRange(Encoding.ASCII.GetBytes(namesAndValues[i]));
        }

        return [.. block];
    }

    private async Task HandleAsync(byte type, byte flags, int id, byte[] payload, CancellationToken cancellation)
    {
        switch (type)
        {
            case Settings or Ping when (flags & Acknowledged) == 0:
                await SendAsync(type, Acknowledged, 0, type == Ping ? payload : [], cancellation);
                break;
            case Headers:
                _bodies.TryAdd(id, []);
                Require(_bodies.Count <= StreamsMax, "too many requests are open");
                break;
            case Data when payload.Length > 0:
                (int start, int padding) = (flags & Padded) == 0 ? (0, 0) : (1, payload[0]);
                Require(start + padding <= payload.Length, "a frame has more padding than bytes");
                List<byte> body = _bodies.GetValueOrDefault(id, []);
                body.AddRange(payload[start..^padding]);
                Require(body.Count <= BodyBytesMax, "a request is too large");
                await SendAsync(WindowUpdate, 0, 0, [0, 0, (byte)(payload.Length >> 8), (byte)payload.Length], cancellation);
                break;
            case Reset:
                _bodies.Remove(id);
                break;
        }

        if (type is Data or Headers && (flags & EndStream) != 0 && _bodies.Remove(id, out List<byte>? whole))
        {
            await AnswerAsync(id, await call([.. whole], cancellation), cancellation);
        }
    }

    private async Task AnswerAsync(int id, string? error, CancellationToken cancellation)
    {
        await SendAsync(Headers, EndHeaders, id, Fields(":status", "200", "content-type", "application/grpc"), cancellation);
        if (error is null)
        {
            await SendAsync(Data, 0, id, new byte[PrefixBytes], cancellation);
        }

        await SendAsync(Headers, EndHeaders | EndStream, id, error is null ? Fields("grpc-status", "0")
            : Fields("grpc-status", "2", "grpc-message", Uri.EscapeDataString(error[..Math.Min(error.Length, MessageCharsMax)])),
            cancellation);
    }

    private async Task SendAsync(byte type, byte flags, int id, byte[] payload, CancellationToken cancellation)
    {
        byte[] frame = [0, (byte)(payload.Length >> 8), (byte)payload.Length, type, flags, 0, 0, 0, 0, .. payload];
        BinaryPrimitives.WriteInt32BigEndian(frame.AsSpan(5), id);
        await stream.WriteAsync(frame, cancellation);
    }
}
