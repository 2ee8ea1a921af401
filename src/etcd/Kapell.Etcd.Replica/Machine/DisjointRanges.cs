using Google.Protobuf;

namespace Kapell.Etcd.Replica.Machine;

/// <summary>
/// A set of key ranges, merged where they touch, with logarithmic insertion and lookup. An end is compared as plain bytes, so an unbounded
/// range ("\0") is empty here, as in etcd's check for duplicate keys.
/// </summary>
/// <remarks>etcd: pkg/adt/interval_tree.go, as used by server/etcdserver/api/v3rpc/key.go</remarks>
internal sealed class DisjointRanges
{
    private static readonly Comparer<Span> ByBegin = Comparer<Span>.Create(static (a, b) => a.Begin.Span.SequenceCompareTo(b.Begin.Span));

    private readonly SortedSet<Span> _spans = new(ByBegin);

    /// <summary>Merges the smaller set into the larger and returns that; neither argument may be used afterwards.</summary>
    public static DisjointRanges Union(DisjointRanges a, DisjointRanges b)
    {
        (DisjointRanges fewer, DisjointRanges more) = a._spans.Count < b._spans.Count ? (a, b) : (b, a);
        foreach (Span span in fewer._spans)
        {
            more.Add(span);
        }

        return more;
    }

    /// <param name="end">The exclusive end; empty for the single key.</param>
    public void Add(ByteString key, ByteString end) => Add(new Span(key, end.IsEmpty ? ByteString.CopyFrom([.. key.Span, 0]) : end));

    public bool Contains(ByteString key) => LastUpTo(key) is { } span && key.Span.SequenceCompareTo(span.End.Span) < 0;

    private void Add(Span span)
    {
        if (span.End.Span.SequenceCompareTo(span.Begin.Span) <= 0)
        {
            return;
        }

        // Merge every range that overlaps or touches the new one, from right to left.
        while (LastUpTo(span.End) is { } other && other.End.Span.SequenceCompareTo(span.Begin.Span) >= 0)
        {
            _spans.Remove(other);
            span = new Span(
                other.Begin.Span.SequenceCompareTo(span.Begin.Span) < 0 ? other.Begin : span.Begin,
                other.End.Span.SequenceCompareTo(span.End.Span) > 0 ? other.End : span.End);
        }

        _spans.Add(span);
    }

    private Span? LastUpTo(ByteString key) =>
        _spans.Count > 0 && _spans.Min.Begin.Span.SequenceCompareTo(key.Span) <= 0
            ? _spans.GetViewBetween(_spans.Min, new Span(key, key)).Max
            : null;

    private readonly record struct Span(ByteString Begin, ByteString End);
}
