namespace Kapell.Mvcc;

/// <summary>
/// Half-open key ranges in etcd's notation: an empty end means the single key, and an end of one zero byte means no upper bound.
/// </summary>
public static class KeyRange
{
    /// <summary>True if the end is a single zero byte, which means no upper bound.</summary>
    public static bool IsUnbounded(ReadOnlySpan<byte> end) => end.Length == 1 && end[0] == 0;

    /// <summary>True if the range from <paramref name="key"/> to <paramref name="end"/> contains the candidate.</summary>
    public static bool Contains(ReadOnlySpan<byte> key, ReadOnlySpan<byte> end, ReadOnlySpan<byte> candidate) => end.IsEmpty
        ? candidate.SequenceEqual(key)
        : candidate.SequenceCompareTo(key) >= 0 && (IsUnbounded(end) || candidate.SequenceCompareTo(end) < 0);
}
