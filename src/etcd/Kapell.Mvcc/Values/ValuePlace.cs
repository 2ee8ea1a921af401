using Kapell.Storage;

namespace Kapell.Mvcc.Values;

/// <summary>The position of a whole encoded record in a value file, and its CRC-32C.</summary>
internal readonly record struct ValuePlace(int File, int Offset, int Length, uint Crc)
{
    public bool Matches(ReadOnlySpan<byte> record) => record.Length == Length && Crc32C.Compute(record) == Crc;
}
