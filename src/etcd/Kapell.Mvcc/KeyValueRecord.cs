using Kapell.Base;

namespace Kapell.Mvcc;

/// <summary>
/// One stored key-value pair, read in place. The record is the protobuf encoding of mvccpb.KeyValue, ready to be copied into a response:
/// key = 1, create_revision = 2, mod_revision = 3, version = 4, value = 5, lease = 6; zero fields are omitted. A tombstone has only key and
/// mod_revision, like the delete event of a watch.
/// </summary>
public readonly ref struct KeyValueRecord
{
    private const byte KeyTag = (1 << 3) | 2;
    private const byte CreateTag = 2 << 3;
    private const byte ModTag = 3 << 3;
    private const byte VersionTag = 4 << 3;
    private const byte ValueTag = (5 << 3) | 2;
    private const byte LeaseTag = 6 << 3;

    private readonly ReadOnlySpan<byte> _parsed; // Without the value if the record is packed.
    private readonly ReadOnlySpan<byte> _value;
    private readonly int _valueFieldStart;
    private readonly int _valueFieldEnd;

    private KeyValueRecord(
        ReadOnlySpan<byte> bytes, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value, int valueFieldStart, int valueFieldEnd,
        long create, long mod, long version, long lease)
    {
        _parsed = bytes;
        Key = key;
        _value = value;
        _valueFieldStart = valueFieldStart;
        _valueFieldEnd = valueFieldEnd;
        CreateRevision = create;
        ModRevision = mod;
        Version = version;
        Lease = lease;
    }

    /// <summary>The whole encoded record. If the store has packed it, each call allocates.</summary>
    public ReadOnlySpan<byte> Bytes => Packed == default ? _parsed : Pages!.Read(Packed);

    /// <summary>The bytes of the key.</summary>
    public ReadOnlySpan<byte> Key { get; }

    /// <summary>The bytes of the value; empty for a tombstone. If the store has packed it, each call allocates.</summary>
    public ReadOnlySpan<byte> Value => Packed == default ? _value : Parse(Bytes)._value;

    /// <summary>The revision at which the key was last created; zero for a tombstone.</summary>
    public long CreateRevision { get; }

    /// <summary>The revision of this change.</summary>
    public long ModRevision { get; }

    /// <summary>The number of puts since the key was created, starting at 1; zero for a tombstone.</summary>
    public long Version { get; }

    /// <summary>The ID of the lease that the key is attached to; zero for none.</summary>
    public long Lease { get; }

    /// <summary>The encoded fields before the value. With <see cref="AfterValue"/> they form the record for a keys_only response.</summary>
    public ReadOnlySpan<byte> BeforeValue => _parsed[.._valueFieldStart];

    /// <summary>The encoded fields after the value.</summary>
    public ReadOnlySpan<byte> AfterValue => _parsed[_valueFieldEnd..];

    /// <summary>The encoded key field, with which every record begins.</summary>
    public ReadOnlySpan<byte> KeyField => _parsed[..(1 + VarintSize((ulong)Key.Length) + Key.Length)];

    /// <summary>The record's address if the store has packed it; otherwise the default.</summary>
    internal RecordAddress Packed { get; init; }

    /// <summary>The owner of <see cref="Packed"/>.</summary>
    internal RecordPages? Pages { get; init; }

    /// <summary>The length of <see cref="Value"/>, which is not unpacked or read for it.</summary>
    internal int ValueLength
    {
        get
        {
            if (Packed == default)
            {
                return _value.Length;
            }

            int withVarint = RecordPages.LengthOf(Packed) - _parsed.Length - 1;
            int length = withVarint - 1;
            while (length > 0 && length + VarintSize((ulong)length) > withVarint)
            {
                length--;
            }

            return length;
        }
    }

    /// <summary>Compares the value. For a damaged one its checksum decides, so that a committed comparison can still be applied.</summary>
    internal bool HasValue(ReadOnlySpan<byte> value)
    {
        try
        {
            return ValueLength == value.Length && Value.SequenceEqual(value);
        }
        catch (Values.DamagedValueException)
        {
            byte[] whole = new byte[SizeOf(Key.Length, value.Length, CreateRevision, ModRevision, Version, Lease)];
            Write(whole, Key, value, CreateRevision, ModRevision, Version, Lease);
            return Storage.Crc32C.Compute(whole) == RecordPages.PlaceOf(Packed)!.Value.Crc;
        }
    }

    /// <exception cref="FormatException">The bytes are not a valid record, or it has no key.</exception>
    internal static KeyValueRecord ParseWithKey(ReadOnlySpan<byte> bytes)
    {
        KeyValueRecord record = Parse(bytes);
        return record.Key.IsEmpty ? throw new FormatException("a record has no key") : record;
    }

    /// <summary>Extracts the key without parsing the rest. Only for records written by this type, whose first field is the key.</summary>
    internal static ReadOnlySpan<byte> KeyOf(ReadOnlySpan<byte> bytes)
    {
        int length = bytes[1];
        if (length < 0x80)
        {
            return bytes.Slice(2, length);
        }

        int at = 1;
        ulong size = ReadVarint(bytes, ref at);
        return Take(bytes, ref at, size);
    }

    /// <summary>Parses an encoded record without copying it.</summary>
    /// <exception cref="FormatException">The bytes are not a valid record.</exception>
    public static KeyValueRecord Parse(ReadOnlySpan<byte> bytes)
    {
        ReadOnlySpan<byte> key = default;
        ReadOnlySpan<byte> value = default;
        long create = 0, mod = 0, version = 0, lease = 0;
        int at = 0, valueStart = -1, valueEnd = -1;
        while (at < bytes.Length)
        {
            int fieldStart = at;
            byte tag = bytes[at++];
            ulong number = ReadVarint(bytes, ref at);
            switch (tag)
            {
                case KeyTag:
                    key = Take(bytes, ref at, number);
                    break;
                case ValueTag:
                    value = Take(bytes, ref at, number);
                    (valueStart, valueEnd) = (fieldStart, at);
                    break;
                case CreateTag:
                    create = unchecked((long)number);
                    break;
                case ModTag:
                    mod = unchecked((long)number);
                    break;
                case VersionTag:
                    version = unchecked((long)number);
                    break;
                case LeaseTag:
                    lease = unchecked((long)number);
                    break;
                default:
                    throw new FormatException($"key-value record: unknown field tag {tag}");
            }
        }

        if (valueStart < 0)
        {
            (valueStart, valueEnd) = (bytes.Length, bytes.Length);
        }

        return new KeyValueRecord(bytes, key, value, valueStart, valueEnd, create, mod, version, lease);
    }

    /// <summary>The encoded size in bytes of a record with these fields.</summary>
    public static int SizeOf(int keyLength, int valueLength, long create, long mod, long version, long lease) =>
        1 + VarintSize((ulong)keyLength) + keyLength + FieldSize(create) + FieldSize(mod) + FieldSize(version)
        + (valueLength == 0 ? 0 : 1 + VarintSize((ulong)valueLength) + valueLength) + FieldSize(lease);

    /// <summary>Encodes a record into a buffer of exactly <see cref="SizeOf"/> bytes.</summary>
    public static void Write(
        Span<byte> into, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value, long create, long mod, long version, long lease)
    {
        int at = 0;
        WriteBytes(into, ref at, KeyTag, key);
        WriteNumber(into, ref at, CreateTag, create);
        WriteNumber(into, ref at, ModTag, mod);
        WriteNumber(into, ref at, VersionTag, version);
        if (value.Length > 0)
        {
            WriteBytes(into, ref at, ValueTag, value);
        }

        WriteNumber(into, ref at, LeaseTag, lease);
        Check.That(at == into.Length);
    }

    /// <summary>The size in bytes of a number as a protobuf varint.</summary>
    public static int VarintSize(ulong value) => ((63 - System.Numerics.BitOperations.LeadingZeroCount(value | 1)) / 7) + 1;

    private static int FieldSize(long value) => value == 0 ? 0 : 1 + VarintSize(unchecked((ulong)value));

    private static void WriteNumber(Span<byte> into, ref int at, byte tag, long value)
    {
        if (value == 0)
        {
            return;
        }

        into[at++] = tag;
        WriteVarint(into, ref at, unchecked((ulong)value));
    }

    private static void WriteBytes(Span<byte> into, ref int at, byte tag, ReadOnlySpan<byte> bytes)
    {
        into[at++] = tag;
        WriteVarint(into, ref at, (ulong)bytes.Length);
        bytes.CopyTo(into[at..]);
        at += bytes.Length;
    }

    private static void WriteVarint(Span<byte> into, ref int at, ulong value)
    {
        while (value >= 0x80)
        {
            into[at++] = (byte)((value & 0x7F) | 0x80);
            value >>= 7;
        }

        into[at++] = (byte)value;
    }

    private static ulong ReadVarint(ReadOnlySpan<byte> bytes, scoped ref int at)
    {
        ulong value = 0;
        for (int shift = 0; shift < 64; shift += 7)
        {
            if (at >= bytes.Length)
            {
                throw new FormatException("key-value record: truncated number");
            }

            byte b = bytes[at++];
            value |= (ulong)(b & 0x7F) << shift;
            if (b < 0x80)
            {
                return value;
            }
        }

        throw new FormatException("key-value record: number too long");
    }

    private static ReadOnlySpan<byte> Take(ReadOnlySpan<byte> bytes, scoped ref int at, ulong length)
    {
        if (length > (ulong)(bytes.Length - at))
        {
            throw new FormatException("key-value record: truncated bytes");
        }

        ReadOnlySpan<byte> taken = bytes.Slice(at, (int)length);
        at += (int)length;
        return taken;
    }
}
