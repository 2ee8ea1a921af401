using System.Buffers;
using Google.Protobuf;

namespace Kapell.Etcd.Rpc.Calls;

/// <summary>
/// Encodes protobuf directly into one pooled buffer, so that stored key-value pairs are copied without parsing. As in proto3, zero numbers
/// and empty bytes are omitted.
/// </summary>
/// <param name="bytesMax">The size limit; exceeding it discards the content and sets <see cref="IsTooLarge"/>.</param>
public sealed class ReplyWriter(int capacity = 256, int bytesMax = ReplyWriter.ArrayBytesMax)
{
    /// <summary>The default size limit: 1 GiB, which leaves room for one more write below the maximum array length.</summary>
    public const int ArrayBytesMax = 1 << 30;

    private const int LengthBytesMax = 5;

    private byte[] _buffer = ArrayPool<byte>.Shared.Rent(capacity + GrpcPayload.PrefixBytes);
    private int _at = GrpcPayload.PrefixBytes; // Leaves room for the prefix, which saves a copy.

    /// <summary>True if the size limit was exceeded. The content is then invalid: it was discarded to keep memory bounded.</summary>
    public bool IsTooLarge { get; private set; }

    /// <summary>The number of bytes written so far, without the gRPC prefix.</summary>
    public int Length => _at - GrpcPayload.PrefixBytes;

    /// <summary>Returns the encoded reply. The writer cannot be used afterwards.</summary>
    public Reply Finish()
    {
        Reply reply = new(_buffer, Length);
        _buffer = [];
        return reply;
    }

    /// <summary>Returns the buffer to the pool without producing a reply; use instead of <see cref="Finish"/>.</summary>
    internal void Release()
    {
        ArrayPool<byte>.Shared.Return(_buffer);
        _buffer = [];
    }

    /// <summary>Copies the written bytes out and empties the writer.</summary>
    /// <returns>The number of bytes copied.</returns>
    internal int MoveTo(Span<byte> into)
    {
        int length = Length;
        _buffer.AsSpan(GrpcPayload.PrefixBytes, length).CopyTo(into);
        _at = GrpcPayload.PrefixBytes;
        return length;
    }

    /// <summary>Writes an int64 field, unless the value is zero.</summary>
    public void Number(int field, long value)
    {
        if (value != 0)
        {
            Reserve(16);
            Varint((ulong)field << 3);
            Varint(unchecked((ulong)value));
        }
    }

    /// <summary>Writes a uint64 field, unless the value is zero.</summary>
    public void Number(int field, ulong value) => Number(field, unchecked((long)value));

    /// <summary>Writes a bool field, unless the value is false.</summary>
    public void Flag(int field, bool value) => Number(field, value ? 1L : 0L);

    /// <summary>Writes a bytes field, unless the value is empty.</summary>
    public void Bytes(int field, ReadOnlySpan<byte> value)
    {
        if (!value.IsEmpty)
        {
            Nested(field, value);
        }
    }

    /// <summary>Writes a string field in UTF-8, unless the value is empty.</summary>
    public void Text(int field, string value) => Bytes(field, System.Text.Encoding.UTF8.GetBytes(value));

    /// <summary>Serializes a protobuf message as a nested field.</summary>
    public void Message(int field, IMessage message)
    {
        int size = message.CalculateSize();
        Prefix(field, size);
        message.WriteTo(_buffer.AsSpan(_at, size));
        _at += size;
    }

    /// <summary>Writes an already encoded message as a field, even if it is empty.</summary>
    public void Nested(int field, ReadOnlySpan<byte> encoded) => encoded.CopyTo(Room(field, encoded.Length));

    /// <summary>Adds a field of this length, and returns its bytes, which the caller must fill before the next write.</summary>
    public Span<byte> Room(int field, int length)
    {
        Prefix(field, length);
        _at += length;
        return _buffer.AsSpan(_at - length, length);
    }

    /// <summary>Writes an already encoded message, given in two parts, as one field.</summary>
    public void Nested(int field, ReadOnlySpan<byte> first, ReadOnlySpan<byte> second)
    {
        Prefix(field, first.Length + second.Length);
        first.CopyTo(_buffer.AsSpan(_at));
        second.CopyTo(_buffer.AsSpan(_at + first.Length));
        _at += first.Length + second.Length;
    }

    /// <summary>Begins a nested message of unknown length. Pass the returned mark to <see cref="End"/>.</summary>
    public int Begin(int field)
    {
        Reserve(16);
        Varint(((ulong)field << 3) | 2);
        int mark = _at;
        _at += LengthBytesMax;
        return mark;
    }

    /// <summary>Ends the nested message that <see cref="Begin"/> started, and writes its length.</summary>
    public void End(int mark)
    {
        if (IsTooLarge)
        {
            return;
        }

        int start = mark + LengthBytesMax;
        int length = _at - start;
        int lengthBytes = CodedOutputStream.ComputeLengthSize(length);
        _buffer.AsSpan(start, length).CopyTo(_buffer.AsSpan(mark + lengthBytes));
        _at = mark;
        Varint((ulong)length);
        _at += length;
    }

    private void Prefix(int field, int length)
    {
        Reserve(16 + length);
        Varint(((ulong)field << 3) | 2);
        Varint((ulong)length);
    }

    private void Varint(ulong value)
    {
        while (value >= 0x80)
        {
            _buffer[_at++] = (byte)((value & 0x7F) | 0x80);
            value >>= 7;
        }

        _buffer[_at++] = (byte)value;
    }

    private void Reserve(int bytes)
    {
        if (_buffer.Length - _at >= bytes)
        {
            return;
        }

        if (_at + (long)bytes > bytesMax)
        {
            IsTooLarge = true;
            _at = GrpcPayload.PrefixBytes;
            if (_buffer.Length - _at >= bytes)
            {
                return;
            }
        }

        byte[] larger = ArrayPool<byte>.Shared.Rent((int)Math.Max(Math.Min(_buffer.Length * 2L, bytesMax), _at + (long)bytes));
        _buffer.AsSpan(0, _at).CopyTo(larger);
        ArrayPool<byte>.Shared.Return(_buffer);
        _buffer = larger;
    }
}
