using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using Kapell.Storage.Memory;

namespace Kapell.Kubelet.Trees;

/// <summary>A hash table in a <see cref="Spool"/>, so that an entry for each of millions of files needs little memory.</summary>
internal sealed class SpoolTable<TKey, TValue>(string folder) : IDisposable
    where TKey : unmanaged, IEquatable<TKey>
    where TValue : unmanaged
{
    private const int FirstCapacity = 256;
    private static readonly int SlotBytes = Unsafe.SizeOf<Slot>();
    private Spool _slots = Empty(folder, FirstCapacity);
    private long _count;

    /// <summary>The keys, in no order. The table must not change meanwhile.</summary>
    public IEnumerable<TKey> Keys => UsedSlots(_slots).Select(static slot => slot.Key);

    public bool Contains(TKey key) => TryGet(key, out _);

    public bool TryGet(TKey key, out TValue value)
    {
        Slot found = Find(_slots, key).Slot;
        value = found.Value;
        return found.IsUsed;
    }

    /// <returns>True if the key is new.</returns>
    public bool Set(TKey key, TValue value)
    {
        if (_count * 2 >= _slots.Length / SlotBytes)
        {
            Grow();
        }

        bool isNew = Put(_slots, new Slot(key, value, IsUsed: true));
        _count += isNew ? 1 : 0;
        return isNew;
    }

    public void Dispose() => _slots.Dispose();

    private static Spool Empty(string folder, long capacity)
    {
        Spool slots = new(folder, MemoryBudget.OfProcess.Share(64, 256 << 20));
        slots.SetLength(capacity * SlotBytes);
        return slots;
    }

    private static (long Offset, Slot Slot) Find(Spool slots, TKey key)
    {
        Slot slot = default;
        long offset = (uint)HashCode.Combine(key) % (slots.Length / SlotBytes) * SlotBytes;
        while (true)
        {
            slots.ReadAt(offset, MemoryMarshal.AsBytes(new Span<Slot>(ref slot)));
            if (!slot.IsUsed || slot.Key.Equals(key))
            {
                return (offset, slot);
            }

            offset = (offset + SlotBytes) % slots.Length;
        }
    }

    private static bool Put(Spool slots, Slot slot)
    {
        (long offset, Slot former) = Find(slots, slot.Key);
        slots.Position = offset;
        slots.Write(MemoryMarshal.AsBytes(new Span<Slot>(ref slot)));
        return !former.IsUsed;
    }

    private static IEnumerable<Slot> UsedSlots(Spool slots)
    {
        Slot[] batch = new Slot[FirstCapacity];
        for (long offset = 0; offset < slots.Length; offset += batch.Length * SlotBytes)
        {
            slots.ReadAt(offset, MemoryMarshal.AsBytes(batch.AsSpan()));
            foreach (Slot slot in batch.Where(static slot => slot.IsUsed))
            {
                yield return slot;
            }
        }
    }

    private void Grow()
    {
        Spool spare = Empty(folder, _slots.Length / SlotBytes * 2);
        try
        {
            foreach (Slot slot in UsedSlots(_slots))
            {
                Put(spare, slot);
            }

            (_slots, spare) = (spare, _slots);
        }
        finally
        {
            spare.Dispose();
        }
    }

    private readonly record struct Slot(TKey Key, TValue Value, bool IsUsed);
}
