using System.Buffers;

namespace Kapell.Transport.Http2;

/// <summary>Splits received bytes into HTTP/2 frames (RFC 9113 §4).</summary>
internal static class FrameReader
{
    /// <summary>The largest frame payload that a client may send (SETTINGS_MAX_FRAME_SIZE).</summary>
    public const int FrameBytesMax = 16384;

    private static ReadOnlySpan<byte> Preface => "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"u8;

    /// <summary>Consumes the client connection preface.</summary>
    /// <returns>False if the preface is still incomplete.</returns>
    public static bool TryPreface(ref ReadOnlySequence<byte> buffer)
    {
        if (buffer.Length < Preface.Length)
        {
            return false;
        }

        Span<byte> first = stackalloc byte[24];
        buffer.Slice(0, Preface.Length).CopyTo(first);
        if (!first.SequenceEqual(Preface))
        {
            throw new Http2Exception(Http2ErrorCode.ProtocolError, "no preface");
        }

        buffer = buffer.Slice(Preface.Length);
        return true;
    }

    /// <summary>Consumes the first frame; returns false if it is still incomplete.</summary>
    public static bool TryFrame(ref ReadOnlySequence<byte> buffer, out FrameHead head, out ReadOnlySequence<byte> payload)
    {
        (head, payload) = (default, default);
        if (buffer.Length < FrameHead.Bytes)
        {
            return false;
        }

        Span<byte> bytes = stackalloc byte[FrameHead.Bytes];
        buffer.Slice(0, FrameHead.Bytes).CopyTo(bytes);
        head = FrameHead.Read(bytes);
        if (head.Length > FrameBytesMax)
        {
            throw new Http2Exception(Http2ErrorCode.FrameSizeError, "the frame exceeds the maximum frame size");
        }

        if (buffer.Length < FrameHead.Bytes + head.Length)
        {
            return false;
        }

        payload = buffer.Slice(FrameHead.Bytes, head.Length);
        buffer = buffer.Slice(payload.End);
        return true;
    }

    /// <exception cref="Http2Exception">The frame has a stream or a length that its type forbids (RFC 9113 §6).</exception>
    public static void CheckShape(FrameHead head)
    {
        (bool hasValidStream, bool hasValidLength) = head.Type switch
        {
            FrameType.Priority => (head.Stream != 0, head.Length == 5),
            FrameType.ResetStream => (head.Stream != 0, head.Length == 4),
            FrameType.Settings => (head.Stream == 0, head.Has(FrameHead.Ack) ? head.Length == 0 : head.Length % 6 == 0),
            FrameType.Ping => (head.Stream == 0, head.Length == 8),
            FrameType.GoAway => (head.Stream == 0, head.Length >= 8),
            FrameType.WindowUpdate => (true, head.Length == 4),
            _ => (true, true),
        };
        if (!hasValidStream)
        {
            throw new Http2Exception(Http2ErrorCode.ProtocolError, $"a {head.Type} frame on stream {head.Stream}");
        }

        if (!hasValidLength)
        {
            throw new Http2Exception(Http2ErrorCode.FrameSizeError, $"a {head.Type} frame of {head.Length} bytes");
        }
    }

    /// <summary>Returns a frame's payload without its padding.</summary>
    public static ReadOnlySequence<byte> Unpad(FrameHead head, ReadOnlySequence<byte> payload)
    {
        if (!head.Has(FrameHead.Padded))
        {
            return payload;
        }

        int padding = payload.Length > 0 ? payload.FirstSpan[0]
            : throw new Http2Exception(Http2ErrorCode.FrameSizeError, "no padding length");
        return padding < payload.Length
            ? payload.Slice(1, payload.Length - 1 - padding)
            : throw new Http2Exception(Http2ErrorCode.ProtocolError, "more padding than frame");
    }
}
