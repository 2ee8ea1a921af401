namespace Kapell.Machinery.Patterns;

/// <summary>An immutable set of Unicode code points.</summary>
internal sealed class RuneSet : IEquatable<RuneSet>
{
    public const int RuneMax = 0x10FFFF;

    // Ascending. The set has the code points from each even entry up to, but without, the next entry.
    private readonly int[] _edges;

    private RuneSet(int[] edges) => _edges = edges;

    public static RuneSet All { get; } = Of([(0, RuneMax)]);

    public IEnumerable<(int First, int Last)> Ranges =>
        Enumerable.Range(0, _edges.Length / 2).Select(i => (_edges[2 * i], _edges[(2 * i) + 1] - 1));

    /// <param name="ranges">In any order; they may overlap.</param>
    public static RuneSet Of(IEnumerable<(int First, int Last)> ranges)
    {
        List<int> edges = [];
        foreach ((int first, int last) in ranges.OrderBy(static range => range.First))
        {
            if (edges.Count > 0 && first <= edges[^1])
            {
                edges[^1] = Math.Max(edges[^1], last + 1);
            }
            else
            {
                edges.Add(first);
                edges.Add(last + 1);
            }
        }

        return new RuneSet([.. edges]);
    }

    public bool Contains(int rune)
    {
        int at = Array.BinarySearch(_edges, rune);
        return (at >= 0 ? at : ~at - 1) % 2 == 0;
    }

    public RuneSet Complement()
    {
        int[] edges = _edges is [0, ..] ? _edges[1..] : [0, .. _edges];
        return new RuneSet(edges[^1] == RuneMax + 1 ? edges[..^1] : [.. edges, RuneMax + 1]);
    }

    public bool Equals(RuneSet? other) => other is not null && _edges.AsSpan().SequenceEqual(other._edges);

    public override bool Equals(object? obj) => Equals(obj as RuneSet);

    public override int GetHashCode() => _edges.Aggregate(0, HashCode.Combine);
}
