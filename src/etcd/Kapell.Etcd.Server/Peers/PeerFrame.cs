using System.Buffers;
using System.Buffers.Binary;
using Google.Protobuf;
using Kapell.Etcd.Protocol;
using Kapell.Raft;
using Kapell.Raft.Encoding;
using Kapell.Storage;

namespace Kapell.Etcd.Server.Peers;

/// <summary>
/// The frame format of peer streams: body length (4 bytes, little-endian), CRC-32C of the body (4 bytes), body. The body is a Raft message,
/// or a kind byte followed by a protobuf message.
/// </summary>
internal static class PeerFrame
{
    // Raft messages (RaftCodec) begin with a lower byte than these kinds.
    private const byte RenewalKind = 0x81;
    private const byte RenewedKind = 0x82;
    public const int HeadBytes = 8;

    /// <summary>The maximum body size. A batch may exceed Raft's size limit by one entry of the maximum request size.</summary>
    public const int BodyBytesMax = 256 << 20;

    public static void Write(IBufferWriter<byte> output, Message message)
    {
        int length = RaftCodec.SizeOf(message);
        Span<byte> frame = output.GetSpan(HeadBytes + length)[..(HeadBytes + length)];
        RaftCodec.Encode(message, frame[HeadBytes..]);
        Finish(output, frame);
    }

    public static void Write(IBufferWriter<byte> output, LeasesRenewal request) => Write(output, RenewalKind, request);

    public static void Write(IBufferWriter<byte> output, LeasesRenewed answer) => Write(output, RenewedKind, answer);

    /// <summary>Consumes one frame from the buffer; returns false if it is incomplete.</summary>
    /// <param name="message">The Raft message, or null.</param>
    /// <param name="other">Otherwise a <see cref="LeasesRenewal"/> or <see cref="LeasesRenewed"/>.</param>
    /// <exception cref="InvalidDataException">The frame has an invalid length, checksum or body.</exception>
    public static bool TryRead(ref ReadOnlySequence<byte> buffer, out Message? message, out IMessage? other)
    {
        (message, other) = (null, null);
        if (buffer.Length < HeadBytes)
        {
            return false;
        }

        Span<byte> head = stackalloc byte[HeadBytes];
        buffer.Slice(0, HeadBytes).CopyTo(head);
        int length = BinaryPrimitives.ReadInt32LittleEndian(head);
        if (length is <= 0 or > BodyBytesMax)
        {
            throw new InvalidDataException($"a frame of {length} bytes");
        }

        if (buffer.Length < HeadBytes + (long)length)
        {
            return false;
        }

        // Copy the body, because decoded entries reference it and live on in the log.
        byte[] body = buffer.Slice(HeadBytes, length).ToArray();
        buffer = buffer.Slice(HeadBytes + (long)length);
        if (Crc32C.Compute(body) != BinaryPrimitives.ReadUInt32LittleEndian(head[4..]))
        {
            throw new InvalidDataException("a frame has a wrong checksum");
        }

        other = body[0] switch
        {
            RenewalKind => Parse(LeasesRenewal.Parser, body),
            RenewedKind => Parse(LeasesRenewed.Parser, body),
            _ => null,
        };
        return other is not null || RaftCodec.TryDecode(body, out message) ? true
            : throw new InvalidDataException("a frame that holds no message");
    }

    private static void Write(IBufferWriter<byte> output, byte kind, IMessage message)
    {
        int length = 1 + message.CalculateSize();
        Span<byte> frame = output.GetSpan(HeadBytes + length)[..(HeadBytes + length)];
        frame[HeadBytes] = kind;
        message.WriteTo(frame[(HeadBytes + 1)..]);
        Finish(output, frame);
    }

    private static void Finish(IBufferWriter<byte> output, Span<byte> frame)
    {
        ReadOnlySpan<byte> body = frame[HeadBytes..];
        BinaryPrimitives.WriteInt32LittleEndian(frame, body.Length);
        BinaryPrimitives.WriteUInt32LittleEndian(frame[4..], Crc32C.Compute(body));
        output.Advance(frame.Length);
    }

    private static T Parse<T>(MessageParser<T> parser, byte[] body)
        where T : IMessage<T>
    {
        if (body.Length > ForwardedRenewals.BytesMax)
        {
            throw new InvalidDataException($"a {typeof(T).Name} of {body.Length} bytes");
        }

        try
        {
            return parser.ParseFrom(body.AsSpan(1));
        }
        catch (InvalidProtocolBufferException e)
        {
            throw new InvalidDataException($"a frame that holds no {typeof(T).Name}: {e.Message}", e);
        }
    }
}
