using Kapell.Mvcc.Values;

namespace Kapell.Mvcc;

/// <summary>
/// Incrementally copies the live records of sparse value files to the newest one. Files have no index, so one pass over the records in
/// memory serves all chosen files.
/// </summary>
internal sealed class ValueMover(RecordPages pages)
{
    private const int LooksPerMove = 64;

    // The free space changes also while the store does not.
    private const int StepsPerSearch = 30;

    private HashSet<int> _sparse = [];
    private PageWalk _walk;
    private (long Released, long Unused) _searchedAt;
    private int _stepsSinceSearch;

    /// <summary>Moves about <paramref name="budget"/> records; false if there is nothing to move.</summary>
    public bool Step(int budget)
    {
        if (pages.Values is not { } values || (_sparse.Count == 0 && !TryBegin(values)))
        {
            return false;
        }

        for (long looks = (long)budget * LooksPerMove; looks > 0; looks--)
        {
            if (!pages.WalkAll(ref _walk, out RecordAddress address))
            {
                _sparse.Clear();
                break;
            }

            if (RecordPages.PlaceOf(address) is { } place && _sparse.Contains(place.File))
            {
                Move(values, address, place);
                looks -= LooksPerMove * (1 + (place.Length >> 14));
            }
        }

        return true;
    }

    private bool TryBegin(ValueLog values)
    {
        (long, long) now = (values.Released, values.Folder.UnusedBytes);
        if (now != _searchedAt || values.IsDefragmenting || ++_stepsSinceSearch >= StepsPerSearch)
        {
            _stepsSinceSearch = 0;
            (_searchedAt, _sparse, _walk) = (now, values.FindSparse(pages.LiveBytes), pages.WalkOf(slot: 0));
        }

        return _sparse.Count > 0;
    }

    private void Move(ValueLog values, RecordAddress address, ValuePlace place)
    {
        values.WriteIfDue();
        Span<byte> record = values.Reserve(place.Length);
        try
        {
            values.Read(place, RecordPages.KeyOf(address), record);
        }
        catch (DamagedValueException)
        {
            // The file has reported the damage, and is not chosen again while the store has that record.
            _sparse.Remove(place.File);
            return;
        }

        RecordPages.SetPlace(address, values.Append(record));
        values.Release(place);
    }
}
