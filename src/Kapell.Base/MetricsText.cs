using System.Buffers;
using System.Globalization;
using System.Text;

namespace Kapell.Base;

/// <summary>
/// Writes metrics in the text format of Prometheus, version 0.0.4. It writes line by line into the buffers that are sent. As one string the
/// metrics of a member have hundreds of kilobytes, and the collector frees such strings only together with all old objects, which can stop
/// everything for tens of milliseconds.
/// </summary>
public sealed class MetricsText(IBufferWriter<byte> output)
{
    public const string ContentType = "text/plain; version=0.0.4; charset=utf-8";

    // Of a number: a decimal has 29 digits, a long 19.
    private const int NumberMax = 64;

    /// <summary>A short text as a whole.</summary>
    public static string Of(Action<MetricsText> write)
    {
        ArrayBufferWriter<byte> bytes = new();
        write(new MetricsText(bytes));
        return Encoding.UTF8.GetString(bytes.WrittenSpan);
    }

    public void Gauge(string name, string help, decimal value) => Add(name, "gauge", help, value);

    public void Counter(string name, string help, decimal value) => Add(name, "counter", help, value);

    /// <summary>Values with labels, such as <c>To="8e9e05c52164694d"</c>; writes nothing without a value.</summary>
    public void Gauges<T>(string name, string help, IEnumerable<(string Labels, T Value)> samples)
        where T : IUtf8SpanFormattable => Add(name, "gauge", help, samples);

    public void Counters(string name, string help, IEnumerable<(string Labels, long Value)> samples) => Add(name, "counter", help, samples);

    public void Add<T>(string name, string kind, string help, T value)
        where T : IUtf8SpanFormattable => Add(name, kind, help, [("", value)]);

    /// <param name="name">What all the values are called.</param>
    /// <param name="kind">gauge or counter.</param>
    /// <param name="help">Says what they mean.</param>
    /// <param name="samples">Labels as <see cref="Labels"/> writes them, and values. Nothing is written without any.</param>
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

    public void Histogram(string name, string help, Histogram histogram) => Histograms(name, help, [("", histogram)]);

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

    /// <summary><c>name="value"</c> with commas between.</summary>
    public static string Labels(params ReadOnlySpan<(string Name, string Value)> labels)
    {
        StringBuilder text = new();
        foreach ((string name, string value) in labels)
        {
            text.Append(text.Length > 0 ? "," : "").Append(name).Append("=\"").Append(Escape(value)).Append('"');
        }

        return text.ToString();
    }

    /// <summary>A label's value: whatever a client said may stand in it.</summary>
    public static string Escape(string value) =>
        value.Replace("\\", "\\\\", StringComparison.Ordinal).Replace("\"", "\\\"", StringComparison.Ordinal).Replace("\n", "\\n",
            StringComparison.Ordinal);

    private void Head(string name, string help, string kind) =>
        Put("# HELP ").Put(name).Put(" ").Put(help).Put("\n# TYPE ").Put(name).Put(" ").Put(kind).Put("\n");

    // Up to the bound's first digit.
    private MetricsText Bucket(string name, string labels) => Put(name).Put("_bucket{").Put(labels, "", ",").Put("le=\"");

    private MetricsText Put(string text)
    {
        Encoding.UTF8.GetBytes(text, output);
        return this;
    }

    // With something around it, if there is any of it.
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
