using Kapell.Base;
using Kapell.Storage;

namespace Kapell.Mvcc;

/// <summary>
/// Finds a model for each new record of the current page, and turns the record into a <see cref="PackedRecord"/>. A released record's
/// bytes stay until its whole page is freed, so a model needs no reference count.
/// </summary>
internal sealed class RecordPacker
{
    /// <summary>A shorter value saves too little to pay for the search.</summary>
    public const int ValueBytesMin = 512;

    /// <summary>A record whose delta would exceed this fraction of its value stays whole, and becomes a model.</summary>
    private const int DeltaShare = 3;

    /// <summary>Siblings whose lengths differ by this much, such as pending and running pods, get separate models.</summary>
    private const int LengthStep = 256;

    // Encrypted and compressed values never pack. After MissesMax misses in a row, only one record in TrialEvery is tried.
    private const int MissesMax = 32;
    private const int TrialEvery = 17;

    // The page offsets of whole records, by hash; zero for none. Any model gives a correct delta, so a collision costs only memory.
    private readonly int[] _models = new int[1024];
    private long _misses;

    /// <summary>Forgets all models. Must be called whenever another page becomes the current one.</summary>
    public void BeginPage() => Array.Clear(_models);

    /// <summary>Packs a whole record in place if the page has a similar one, and returns its new length.</summary>
    /// <param name="page">The current page.</param>
    /// <param name="offset">The record's offset in the page.</param>
    public int Pack(ReadOnlySpan<byte> page, int offset, Span<byte> whole)
    {
        KeyValueRecord record = KeyValueRecord.Parse(whole);
        if (record.Value.Length < ValueBytesMin)
        {
            return whole.Length;
        }

        // The candidates: a sibling (web-x2k4p is like web-*), an older version of the key, and any record of about this length.
        ReadOnlySpan<byte> stem = record.Key[..Math.Max(0, record.Key.LastIndexOfAny("-./"u8))];
        int size = whole.Length / LengthStep;
        ReadOnlySpan<int> slots = [SlotOf(stem, size), SlotOf(record.Key, size / 4), SlotOf([], size)];
        ReadOnlySpan<int> candidates = [_models[slots[0]], _models[slots[1]], _models[slots[2]]];
        bool isWorthTrying = _misses < MissesMax || _misses % TrialEvery == 0;
        for (int i = 0; isWorthTrying && i < candidates.Length; i++)
        {
            int model = candidates[i];
            if (model == 0 || candidates[..i].Contains(model))
            {
                continue;
            }

            // After a collision the model may be far longer than the record, and indexing it would cost more than the put.
            ReadOnlySpan<byte> bytes = RecordPages.ModelAt(page, model);
            if (bytes.Length / 4 <= whole.Length && Delta.Of(bytes, whole, record.Value.Length / DeltaShare) is { } delta)
            {
                _misses = 0;
                return PackedRecord.Overwrite(whole, model, delta);
            }
        }

        _misses++;
        foreach (int slot in slots)
        {
            _models[slot] = offset;
        }

        return whole.Length;
    }

    private int SlotOf(ReadOnlySpan<byte> name, int size) => (int)(Crc32C.Append((uint)size, name) % _models.Length);
}
