using System.Buffers.Binary;
using System.Numerics;

namespace Kapell.Storage;

/// <summary>CRC-32C (Castagnoli), hardware-accelerated where the processor supports it.</summary>
public static class Crc32C
{
    /// <summary>Computes the checksum of the bytes.</summary>
    public static uint Compute(ReadOnlySpan<byte> bytes) => Append(0, bytes);

    /// <summary>Extends the checksum <paramref name="crc"/> with more bytes.</summary>
    public static uint Append(uint crc, ReadOnlySpan<byte> bytes)
    {
        crc = ~crc;
        while (bytes.Length >= sizeof(ulong))
        {
            crc = BitOperations.Crc32C(crc, BinaryPrimitives.ReadUInt64LittleEndian(bytes));
            bytes = bytes[sizeof(ulong)..];
        }

        foreach (byte b in bytes)
        {
            crc = BitOperations.Crc32C(crc, b);
        }

        return ~crc;
    }

    /// <summary>Extends the checksum <paramref name="crc"/> with the eight little-endian bytes of a number.</summary>
    public static uint Append(uint crc, ulong value)
    {
        Span<byte> bytes = stackalloc byte[sizeof(ulong)];
        BinaryPrimitives.WriteUInt64LittleEndian(bytes, value);
        return Append(crc, bytes);
    }
}
