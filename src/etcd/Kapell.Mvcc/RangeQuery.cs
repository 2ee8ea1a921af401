namespace Kapell.Mvcc;

/// <summary>The field by which a range is sorted. The numbers are those of etcd's protocol.</summary>
public enum SortTarget
{
    /// <summary>Sorts by key, in byte order.</summary>
    Key = 0,

    /// <summary>Sorts by version.</summary>
    Version = 1,

    /// <summary>Sorts by create revision.</summary>
    Create = 2,

    /// <summary>Sorts by mod revision.</summary>
    Mod = 3,

    /// <summary>Sorts by value, in byte order.</summary>
    Value = 4,
}

/// <summary>The direction in which a range is sorted. The numbers are those of etcd's protocol.</summary>
public enum SortOrder
{
    /// <summary>No direction is requested; the result is ascending.</summary>
    None = 0,

    /// <summary>Lowest first.</summary>
    Ascend = 1,

    /// <summary>Highest first.</summary>
    Descend = 2,
}

/// <summary>Whether a revision can be read.</summary>
public enum RevisionStatus
{
    /// <summary>The revision is available.</summary>
    Ok,

    /// <summary>The revision has been compacted.</summary>
    Compacted,

    /// <summary>The revision is above the store's current one.</summary>
    Future,
}

/// <summary>The parameters of a range read, as in etcd's RangeRequest.</summary>
public readonly ref struct RangeQuery
{
    /// <summary>The first key of the range.</summary>
    public ReadOnlySpan<byte> Key { get; init; }

    /// <summary>The exclusive end of the range. Empty: only <see cref="Key"/>. One zero byte: no upper bound.</summary>
    public ReadOnlySpan<byte> End { get; init; }

    /// <summary>The maximum number of records to return; 0 for no limit.</summary>
    public long Limit { get; init; }

    /// <summary>The revision to read at; 0 for the current one.</summary>
    public long Revision { get; init; }

    /// <summary>The direction in which the records are sorted.</summary>
    public SortOrder SortOrder { get; init; }

    /// <summary>The field by which the records are sorted.</summary>
    public SortTarget SortTarget { get; init; }

    /// <summary>
    /// Stops scanning at the limit: <see cref="RangeResult.Count"/> is then the number of records read, plus one if there are more. Only
    /// for queries without sorting and filters.
    /// </summary>
    public bool StopsAtLimit { get; init; }

    /// <summary>True to count the keys without returning records.</summary>
    public bool CountOnly { get; init; }

    /// <summary>Omits records with a lower mod revision; 0 for no filter.</summary>
    public long MinModRevision { get; init; }

    /// <summary>Omits records with a higher mod revision; 0 for no filter.</summary>
    public long MaxModRevision { get; init; }

    /// <summary>Omits records with a lower create revision; 0 for no filter.</summary>
    public long MinCreateRevision { get; init; }

    /// <summary>Omits records with a higher create revision; 0 for no filter.</summary>
    public long MaxCreateRevision { get; init; }

    internal bool HasFilters => MinModRevision != 0 || MaxModRevision != 0 || MinCreateRevision != 0 || MaxCreateRevision != 0;

    // Without a sort order, a target other than the key is sorted ascending.
    // etcd: server/etcdserver/txn/range.go sortRangeResults
    internal SortOrder EffectiveOrder => SortTarget != SortTarget.Key && SortOrder == SortOrder.None ? SortOrder.Ascend : SortOrder;

    internal bool NeedsSort => EffectiveOrder == SortOrder.Descend || (EffectiveOrder == SortOrder.Ascend && SortTarget != SortTarget.Key);

    /// <summary>
    /// The number of records to fetch before sorting. Without a sort order, etcd fetches limit + 1 records in key order and sorts only
    /// those by the target, so the result is not the top of the whole range.
    /// </summary>
    /// <remarks>etcd: server/etcdserver/txn/range.go rangeLimit, sortRangeResults</remarks>
    internal long FetchMax => Limit is <= 0 or long.MaxValue || HasFilters ? long.MaxValue
        : !NeedsSort ? Limit
        : SortOrder == SortOrder.None ? Limit + 1
        : long.MaxValue;
}

/// <summary>The reusable result of a range query. Its record addresses stay valid until the store is changed.</summary>
public sealed class RangeResult
{
    /// <summary>The addresses of the matching records, to be read with <see cref="MvccStore.Read"/>.</summary>
    public List<RecordAddress> Records { get; } = [];

    /// <summary>The number of keys in the range at the revision, ignoring the limit and the filters.</summary>
    public long Count { get; internal set; }

    /// <summary>True if the limit cut off further records.</summary>
    public bool More { get; internal set; }

    /// <summary>The store's current revision when the query started.</summary>
    public long StoreRevision { get; internal set; }

    /// <summary>True if the query is complete; otherwise continue it with <see cref="MvccStore.GoOn"/>.</summary>
    public bool IsWhole => Next is null;

    /// <summary>The revision that is read.</summary>
    internal long At { get; set; }

    /// <summary>The key at which the scan resumes; null when it is complete.</summary>
    internal byte[]? Next { get; set; }

    /// <summary>Keeps the first records that fit into this many bytes, at least one, as if the query had a lower limit.</summary>
    public void LimitTo(long bytesMax)
    {
        for (int i = 0; i < Records.Count; i++)
        {
            bytesMax -= RecordPages.LengthOf(Records[i]);
            if (bytesMax < 0 && i > 0)
            {
                Records.RemoveRange(i, Records.Count - i);
                More = true;
            }
        }
    }

    internal void Clear()
    {
        Records.Clear();
        Next = null;
        Count = 0;
        More = false;
    }
}
