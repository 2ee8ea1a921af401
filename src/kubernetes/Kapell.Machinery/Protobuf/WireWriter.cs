using System.Buffers.Binary;
using System.Runtime.CompilerServices;
using System.Text;

namespace Kapell.Machinery.Protobuf;

/// <summary>Writes protobuf's wire format into one growing buffer. The length of a nested message is filled in at its end.</summary>
internal sealed class WireWriter
{
    private const int VarintMax = 10;
    private byte[] _bytes = [];

    public int Length { get; private set; }

    public ReadOnlyMemory<byte> Written => _bytes.AsMemory(0, Length);

    public static int SizeOf(ulong varint) => (System.Numerics.BitOperations.Log2(varint | 1) / 7) + 1;

    /// <param name="expectedBytes">An estimate of the next message's length, for which room is made at once.</param>
    public void Clear(int expectedBytes = 0)
    {
        Length = 0;
        Room(expectedBytes);
    }

    public void Number(int field, long value)
    {
        Tag(field, WireType.Varint);
        Varint((ulong)value);
    }

    public void Bool(int field, bool value) => Number(field, value ? 1 : 0);

    public void Double(int field, double value)
    {
        Tag(field, WireType.Fixed64);
        BinaryPrimitives.WriteDoubleLittleEndian(Room(sizeof(double)), value);
        Length += sizeof(double);
    }

    public void Text(int field, string value)
    {
        int length = Encoding.UTF8.GetByteCount(value);
        Head(field, length);
        Encoding.UTF8.GetBytes(value, Room(length));
        Length += length;
    }

    public void Bytes(int field, ReadOnlySpan<byte> value)
    {
        Head(field, value.Length);
        Raw(value);
    }

    /// <summary>Writes the tag and length of a length-delimited field; the caller writes the bytes.</summary>
    public void Head(int field, long length)
    {
        Tag(field, WireType.Bytes);
        Varint((ulong)length);
    }

    public void Raw(ReadOnlySpan<byte> bytes)
    {
        bytes.CopyTo(Room(bytes.Length));
        Length += bytes.Length;
    }

    /// <summary>Writes a nested message, even if it is empty.</summary>
    public void Message(int field, Action<WireWriter> write)
    {
        int start = Begin(field);
        write(this);
        End(start);
    }

    /// <summary>Begins a nested message.</summary>
    /// <returns>The offset to pass to <see cref="End"/>.</returns>
    public int Begin(int field)
    {
        Head(field, 0);
        return Length;
    }

    public void End(int start)
    {
        // Begin left one byte for the length, which suffices up to 127.
        int length = Length - start;
        int more = SizeOf((ulong)length) - 1;
        if (more == 0)
        {
            _bytes[start - 1] = (byte)length;
            return;
        }

        Room(more + VarintMax);
        _bytes.AsSpan(start, length).CopyTo(_bytes.AsSpan(start + more));
        Length = start - 1;
        Varint((ulong)length);
        Length += length;
    }

    private void Tag(int field, WireType type) => Varint(((ulong)field << 3) | (uint)type);

    private void Varint(ulong value)
    {
        Room(VarintMax);
        for (; value >= 0x80; value >>= 7)
        {
            _bytes[Length++] = (byte)(value | 0x80);
        }

        _bytes[Length++] = (byte)value;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private Span<byte> Room(int length)
    {
        if (_bytes.Length - Length < length)
        {
            Array.Resize(ref _bytes, Math.Max(Length + length, _bytes.Length * 2));
        }

        return _bytes.AsSpan(Length);
    }
}
