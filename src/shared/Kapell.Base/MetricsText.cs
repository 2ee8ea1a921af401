using System.Buffers;
using System.Globalization;
using System.Text;

namespace Kapell.Base;

/// <summary>
/// Writes metrics in Prometheus' text format, version 0.0.4, directly into the response buffers. As one string, a member's metrics would
/// take hundreds of kilobytes on the large object heap, which only a gen 2 collection frees, with pauses of tens of milliseconds.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class MetricsText(IBufferWriter<byte> output)
{
    /// <summary>The Content-Type of Prometheus' text format.</summary>
    public const string ContentType = "text/plain; version=0.0.4; charset=utf-8";

    // Bytes reserved for one formatted number: a decimal has up to 29 digits, a long 19.
    private const int NumberMax = 64;

    /// <summary>Renders metrics into a string. Use it only for short output.</summary>
    public static string Of(Action<MetricsText> write)
    {
        ArrayBufferWriter<byte> bytes = new();
        write(new MetricsText(bytes));
        return Encoding.UTF8.GetString(bytes.WrittenSpan);
    }

    /// <summary>Writes a gauge without labels.</summary>
    public void Gauge(string name, string help, decimal value) => Add(name, "gauge", help, value);

    /// <summary>Writes a counter without labels.</summary>
    public void Counter(string name, string help, decimal value) => Add(name, "counter", help, value);

    /// <summary>
    /// Writes a gauge with one sample per label set, such as <c>To="8e9e05c52164694d"</c>; nothing without samples.
    /// </summary>
    public void Gauges<T>(string name, string help, IEnumerable<(string Labels, T Value)> samples)
        where T : IUtf8SpanFormattable => Add(name, "gauge", help, samples);

    /// <summary>Writes a counter with one sample per label set; nothing without samples.</summary>
    public void Counters(string name, string help, IEnumerable<(string Labels, long Value)> samples) => Add(name, "counter", help, samples);

    /// <summary>Writes a metric of the given type (<c>gauge</c> or <c>counter</c>) with one sample and no labels.</summary>
    public void Add<T>(string name, string kind, string help, T value)
        where T : IUtf8SpanFormattable => Add(name, kind, help, [("", value)]);

    /// <summary>Writes a metric with one sample per label set; nothing without samples.</summary>
    /// <param name="name">The metric's name.</param>
    /// <param name="kind">The metric's type: <c>gauge</c> or <c>counter</c>.</param>
    /// <param name="help">The text of the HELP line.</param>
    /// <param name="samples">The values, each with its labels as <see cref="Labels"/> formats them.</param>
    public void Add<T>(string name, string kind, string help, IEnumerable<(string Labels, T Value)> samples)
        where T : IUtf8SpanFormattable
    {
        bool any = false;
        foreach ((string labels, T value) in samples)
        {
            if (!any)
            {
                Head(name, help, kind);
                any = true;
            }

            Put(name).Put(labels, "{", "}").Put(" ").Put(value).Put("\n");
        }
    }

    /// <summary>Writes a histogram without labels: its buckets, sum and count.</summary>
    public void Histogram(string name, string help, Histogram histogram) => Histograms(name, help, [("", histogram)]);

    /// <summary>Writes one histogram per label set; nothing for an empty sequence.</summary>
    public void Histograms(string name, string help, IEnumerable<(string Labels, Histogram Times)> histograms)
    {
        bool any = false;
        foreach ((string labels, Histogram times) in histograms)
        {
            if (!any)
            {
                Head(name, help, "histogram");
                any = true;
            }

            long[] counts = times.Cumulated();
            for (int i = 0; i < times.Bounds.Count; i++)
            {
                Bucket(name, labels).Put(times.Bounds[i], "0.#########").Put("\"} ").Put(counts[i]).Put("\n");
            }

            Bucket(name, labels).Put("+Inf\"} ").Put(counts[^1]).Put("\n");
            Put(name).Put("_sum").Put(labels, "{", "}").Put(" ").Put(times.Sum).Put("\n");
            Put(name).Put("_count").Put(labels, "{", "}").Put(" ").Put(counts[^1]).Put("\n");
        }
    }

    /// <summary>Formats labels as comma-separated <c>name="value"</c> pairs, escaping the values.</summary>
    public static string Labels(params ReadOnlySpan<(string Name, string Value)> labels)
    {
        StringBuilder text = new();
        foreach ((string name, string value) in labels)
        {
            text.Append(text.Length > 0 ? "," : "").Append(name).Append("=\"").Append(Escape(value)).Append('"');
        }

        return text.ToString();
    }

    /// <summary>Escapes backslashes, quotes and line breaks in a label value, which may come from a client.</summary>
    public static string Escape(string value) =>
        value.Replace("\\", "\\\\", StringComparison.Ordinal).Replace("\"", "\\\"", StringComparison.Ordinal).Replace("\n", "\\n",
            StringComparison.Ordinal);

    private void Head(string name, string help, string kind) =>
        Put("# HELP ").Put(name).Put(" ").Put(help).Put("\n# TYPE ").Put(name).Put(" ").Put(kind).Put("\n");

    // Writes the start of a bucket line, up to the opening quote of the le label.
    private MetricsText Bucket(string name, string labels) => Put(name).Put("_bucket{").Put(labels, "", ",").Put("le=\"");

    private MetricsText Put(string text)
    {
        Encoding.UTF8.GetBytes(text, output);
        return this;
    }

    // Writes the text between a prefix and a suffix, or nothing if the text is empty.
    private MetricsText Put(string text, string before, string behind) => text.Length > 0 ? Put(before).Put(text).Put(behind) : this;

    private MetricsText Put<T>(T number, string format = "")
        where T : IUtf8SpanFormattable
    {
        Span<byte> room = output.GetSpan(NumberMax);
        Check.That(number.TryFormat(room, out int length, format, CultureInfo.InvariantCulture), "a number of a metric is short");
        output.Advance(length);
        return this;
    }
}
