using Kapell.Bench.Measuring;

namespace Kapell.Bench.Charts;

/// <summary>A chart with one bar for each row of a <see cref="Comparison"/>, in front of the peer's full bar.</summary>
internal static class RatioChart
{
    private const int Width = 720, Left = 270, BarWidth = 320, Top = 34, RowHeight = 18;

    public static void Save(string file, string title, Comparison table)
    {
        (string Row, Spread Ratio)[] rows = [.. table.Ratios];
        double scale = BarWidth / rows.Select(static row => row.Ratio.Median).Append(1).Max();
        SvgPage page = new(Width, Top + (rows.Length * RowHeight) + 8, title);
        foreach ((int index, (string row, Spread ratio)) in rows.Index())
        {
            int y = Top + (index * RowHeight);
            string withoutUnit = row[..row.LastIndexOf(',')];
            page.Text(Left - 8, y + 11, withoutUnit.Replace("`", "", StringComparison.Ordinal), "end");
            page.Bar(Left, y, scale, RowHeight - 4, "#e5e7eb");
            page.Bar(Left, y, ratio.Median * scale, RowHeight - 4, SvgPage.Color(0));
            page.Text(Left + BarWidth + 8, y + 11, ratio.ToString(), "start");
        }

        page.Save(file);
    }
}
