namespace Kapell.Mvcc;

/// <summary>The memory address of a record, with a flag for tombstones so that a deletion is recognized without reading it.</summary>
public readonly record struct RecordAddress(ulong Value)
{
    private const ulong TombstoneBit = 1UL << 63;

    internal unsafe RecordAddress(byte* record, bool tombstone)
        : this((ulong)record | (tombstone ? TombstoneBit : 0))
    {
    }

    /// <summary>True if the record marks the deletion of its key.</summary>
    public bool IsTombstone => (Value & TombstoneBit) != 0;

    internal unsafe byte* Record => (byte*)(Value & ~TombstoneBit);
}
