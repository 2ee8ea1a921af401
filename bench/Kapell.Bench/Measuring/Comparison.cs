using System.Globalization;

namespace Kapell.Bench.Measuring;

/// <summary>A table of figures that Kapell (side 0) and its peer (side 1) gave in several rounds.</summary>
internal sealed class Comparison
{
    private readonly OrderedDictionary<string, List<double>[]> _rows = [];

    /// <summary>For each row that has the peer's figures: Kapell's figure over the peer's, round by round.</summary>
    public IEnumerable<(string Row, Spread Ratio)> Ratios => _rows.Where(static row => row.Value[1].Count > 0)
        .Select(static row => (row.Key, Spread.Of(row.Value[0].Zip(row.Value[1], static (ours, peer) => ours / peer))));

    /// <summary>The sides in the order of a round. The order alternates, so that neither always finds the warmer machine.</summary>
    public static IEnumerable<int> Turns(int sides, int round) => Enumerable.Range(round, sides).Select(turn => turn % sides);

    public static string Line(string[] cells) => "|" + string.Concat(cells.Select(static cell => cell.Length > 0 ? $" {cell} |" : " |"));

    public void Add(string row, int side, double figure)
    {
        _rows.TryAdd(row, [[], []]);
        _rows[row][side].Add(figure);
    }

    /// <param name="variants">Tables with the same rows, of which only the ratios are shown, as further columns.</param>
    public string ToMarkdown(string peer, params (string Title, Comparison Table)[] variants)
    {
        string[] titles = ["Kapell", peer, "Ratio", .. variants.Select(static variant => variant.Title)];
        List<string> lines = [Line(["", .. titles]), Line(["---", .. titles.Select(static _ => "---:")])];
        foreach ((string row, List<double>[] sides) in _rows)
        {
            lines.Add(Line([row, .. sides.Select(MedianText), RatioText(row), .. variants.Select(v => v.Table.RatioText(row))]));
        }

        return string.Join('\n', lines);
    }

    private static string MedianText(List<double> figures)
    {
        if (figures.Count == 0)
        {
            return "";
        }

        double median = Spread.Of(figures).Median;
        return median.ToString(median < 20 ? "N1" : "N0", CultureInfo.InvariantCulture);
    }

    private string RatioText(string row) => Ratios.Where(r => r.Row == row).Select(static r => r.Ratio.ToString()).SingleOrDefault("");
}
