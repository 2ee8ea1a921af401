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

    /// <summary>Extends a checksum with bytes of which only the own checksum and the length are known.</summary>
    internal static uint Combine(uint crc, uint appended, int appendedLength)
    {
        // Appending n bytes multiplies the remainder by x^(8n). The highest bit is the coefficient of x^0.
        uint power = 1u << (31 - 8);
        for (int left = appendedLength; left != 0; left >>= 1)
        {
            crc = (left & 1) == 0 ? crc : Multiply(crc, power);
            power = Multiply(power, power);
        }

        return crc ^ appended;
    }

    private static uint Multiply(uint left, uint right)
    {
        const uint Polynomial = 0x82F6_3B78;
        uint product = 0;
        for (; left != 0; left <<= 1)
        {
            product ^= (left >> 31) * right;
            right = (right >> 1) ^ ((right & 1) * Polynomial);
        }

        return product;
    }
}
