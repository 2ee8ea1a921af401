using System.Buffers.Binary;

namespace Kapell.Transport.Http2;

/// <summary>Reads and writes SETTINGS frames (RFC 9113 §6.5).</summary>
internal static class Http2Settings
{
    /// <summary>The payload length of the server's SETTINGS frame.</summary>
    public const int Bytes = 4 * SettingBytes;

    private const int SettingBytes = 6;
    private const ushort PushId = 2;
    private const ushort StreamsMaxId = 3;
    private const ushort WindowId = 4;
    private const ushort FrameBytesId = 5;
    private const ushort HeaderBytesId = 6;

    public static void Write(Span<byte> into, int streamsMax, int streamWindow, int headerBytesMax)
    {
        Setting(into, StreamsMaxId, streamsMax);
        Setting(into[SettingBytes..], WindowId, streamWindow);
        Setting(into[(2 * SettingBytes)..], FrameBytesId, FrameReader.FrameBytesMax);
        Setting(into[(3 * SettingBytes)..], HeaderBytesId, headerBytesMax);
    }

    /// <summary>Reads the two client settings that the server honours: the initial stream window and the maximum frame size.</summary>
    /// <param name="bytes">The frame's payload, a multiple of six bytes.</param>
    /// <exception cref="Http2Exception">A value is out of range.</exception>
    public static (int? StreamWindow, int? FrameBytes) Read(ReadOnlySpan<byte> bytes)
    {
        int? window = null;
        int? frame = null;
        for (int at = 0; at < bytes.Length; at += SettingBytes)
        {
            ushort id = BinaryPrimitives.ReadUInt16BigEndian(bytes[at..]);
            uint value = BinaryPrimitives.ReadUInt32BigEndian(bytes[(at + 2)..]);
            if (id == WindowId)
            {
                window = value <= int.MaxValue ? (int)value
                    : throw new Http2Exception(Http2ErrorCode.FlowControlError, "a window larger than 2^31-1");
            }
            else if (id == PushId && value > 1)
            {
                throw new Http2Exception(Http2ErrorCode.ProtocolError, "SETTINGS_ENABLE_PUSH is neither 0 nor 1");
            }
            else if (id == FrameBytesId)
            {
                frame = value is >= 16384 and <= 16777215 ? (int)value
                    : throw new Http2Exception(Http2ErrorCode.ProtocolError, "a frame size out of range");
            }
        }

        return (window, frame);
    }

    private static void Setting(Span<byte> into, ushort id, int value)
    {
        BinaryPrimitives.WriteUInt16BigEndian(into, id);
        BinaryPrimitives.WriteInt32BigEndian(into[2..], value);
    }
}
