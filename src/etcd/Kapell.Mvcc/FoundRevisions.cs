using System.Runtime.InteropServices;
using Kapell.Base;

namespace Kapell.Mvcc;

/// <summary>One change: its revision and the address of its record.</summary>
internal readonly record struct FoundRevision(long Main, uint Sub, RecordAddress Address);

/// <summary>
/// Collects changes in any order and sorts them by revision. Uses unmanaged memory, because the GC would release the 240 MB of ten million
/// changes in one pause. Single use: add, arrange, read, dispose.
/// </summary>
internal sealed unsafe class FoundRevisions : IDisposable
{
    // Chunks avoid copying as the list grows: writers are blocked while changes are collected.
    private const int ChunkItems = 1 << 16;

    private readonly List<nint> _chunks = [];
    private int _inLast;
    private FoundRevision* _arranged;
    private bool _isDisposed;

    public int Count { get; private set; }

    /// <summary>True after <see cref="Arrange"/> and until disposal.</summary>
    public bool IsArranged => _arranged != null;

    public FoundRevision this[int index]
    {
        get
        {
            Check.That(IsArranged && (uint)index < (uint)Count);
            return _arranged[index];
        }
    }

    public void Add(FoundRevision item)
    {
        Check.That(!_isDisposed && !IsArranged);
        if (_chunks.Count == 0 || _inLast == ChunkItems)
        {
            _chunks.Add((nint)NativeMemory.Alloc(ChunkItems, (nuint)sizeof(FoundRevision)));
            _inLast = 0;
        }

        ((FoundRevision*)_chunks[^1])[_inLast++] = item;
        Count = checked(Count + 1);
    }

    /// <summary>Discards all added changes.</summary>
    public void Clear()
    {
        Check.That(!IsArranged);
        FreeChunks();
        Count = 0;
    }

    /// <summary>Sorts the changes by revision. Slow, so do not hold the store's lock.</summary>
    public void Arrange()
    {
        Check.That(!_isDisposed && !IsArranged);
        _arranged = (FoundRevision*)NativeMemory.Alloc((nuint)Math.Max(Count, 1), (nuint)sizeof(FoundRevision));
        Span<FoundRevision> all = new(_arranged, Count);
        for (int i = 0; i < _chunks.Count; i++)
        {
            int items = i < _chunks.Count - 1 ? ChunkItems : _inLast;
            new ReadOnlySpan<FoundRevision>((void*)_chunks[i], items).CopyTo(all[(i * ChunkItems)..]);

            // Free each chunk as soon as it is copied, so the peak memory does not double.
            NativeMemory.Free((void*)_chunks[i]);
        }

        _chunks.Clear();
        all.Sort(static (a, b) => a.Main != b.Main ? a.Main.CompareTo(b.Main) : a.Sub.CompareTo(b.Sub));
    }

    public void Dispose()
    {
        _isDisposed = true;
        FreeChunks();
        NativeMemory.Free(_arranged);
        _arranged = null;
    }

    private void FreeChunks()
    {
        _chunks.ForEach(static c => NativeMemory.Free((void*)c));
        _chunks.Clear();
        _inLast = 0;
    }
}
