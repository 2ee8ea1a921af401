using System.Globalization;

namespace Kapell.Bench.Measuring;

/// <summary>The median and the range of a figure over several rounds.</summary>
internal readonly record struct Spread(double Median, double Least, double Most)
{
    public static Spread Of(IEnumerable<double> figures)
    {
        double[] sorted = [.. figures.Order()];
        return new Spread((sorted[(sorted.Length - 1) / 2] + sorted[sorted.Length / 2]) / 2, sorted[0], sorted[^1]);
    }

    public override string ToString() => $"{Text(Median)} ({Text(Least)} to {Text(Most)})";

    private string Text(double figure) => figure.ToString(Median < 0.02 ? "F3" : "F2", CultureInfo.InvariantCulture);
}
