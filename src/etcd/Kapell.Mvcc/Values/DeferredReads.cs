using System.Buffers;

namespace Kapell.Mvcc.Values;

/// <summary>
/// Reads from value files that were planned under the store's lock and run without it, so that a slow disk delays only their caller. Their
/// files stay open until <see cref="Dispose"/>, whatever the store compacts meanwhile.
/// </summary>
internal sealed class DeferredReads : IDisposable
{
    private readonly List<(ValueFile File, ValuePlace Place, byte[] Key, int At)> _reads = [];

    public int Count => _reads.Count;

    public long Bytes { get; private set; }

    /// <param name="at">The record's offset in the buffer of <see cref="ReadInto"/>.</param>
    public void Add(ValueFile file, ValuePlace place, ReadOnlySpan<byte> key, int at)
    {
        file.Retain();
        _reads.Add((file, place, key.ToArray(), at));
        Bytes += place.Length;
    }

    /// <exception cref="DamagedValueException">A value cannot be read.</exception>
    public void ReadInto(Span<byte> buffer, CancellationToken cancellation)
    {
        SortByPlace();
        foreach ((ValueFile file, ValuePlace place, byte[] key, int at) in _reads)
        {
            cancellation.ThrowIfCancellationRequested();
            file.Read(place, key, buffer.Slice(at, place.Length));
        }
    }

    /// <summary>Reads every value without keeping it, and returns the damaged ones.</summary>
    public List<DamagedValueException> Verify(CancellationToken cancellation)
    {
        SortByPlace();
        List<DamagedValueException> damaged = [];
        foreach ((ValueFile file, ValuePlace place, byte[] key, _) in _reads)
        {
            cancellation.ThrowIfCancellationRequested();
            byte[] buffer = ArrayPool<byte>.Shared.Rent(place.Length);
            try
            {
                file.Read(place, key, buffer.AsSpan(0, place.Length));
            }
            catch (DamagedValueException e)
            {
                damaged.Add(e);
            }
            finally
            {
                ArrayPool<byte>.Shared.Return(buffer);
            }
        }

        return damaged;
    }

    public void Dispose() => Clear();

    public void Clear()
    {
        _reads.ForEach(static read => read.File.Release());
        _reads.Clear();
        Bytes = 0;
    }

    // The kernel reads ahead only in this order.
    private void SortByPlace() => _reads.Sort(static (a, b) => (a.Place.File, a.Place.Offset).CompareTo((b.Place.File, b.Place.Offset)));
}
