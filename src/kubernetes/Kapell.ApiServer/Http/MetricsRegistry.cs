using System.Collections.Concurrent;
using Kapell.Base;
using Kapell.Component.Metrics;

namespace Kapell.ApiServer.Http;

/// <summary>Counters, gauges and histograms of one server, in Prometheus' text form. Safe for concurrent use.</summary>
[Obsolete("Use System.Diagnostics.Metrics.")]
public sealed class MetricsRegistry
{
    private readonly ConcurrentDictionary<string, Metric> _all = new(StringComparer.Ordinal);

    /// <summary>Returns the counter of this name, creating it on first use.</summary>
    public Counter Counter(string name, string help, IReadOnlyList<string> labels) =>
        (Counter)_all.GetOrAdd(name, _ => new Counter(name, "counter", help, labels));

    /// <summary>Returns the gauge of this name, creating it on first use.</summary>
    public Counter Gauge(string name, string help, IReadOnlyList<string> labels) =>
        (Counter)_all.GetOrAdd(name, _ => new Counter(name, "gauge", help, labels));

    /// <summary>Returns the histogram of this name, creating it on first use.</summary>
    public Histogram Histogram(string name, string help, IReadOnlyList<string> labels, IReadOnlyList<double> bounds) =>
        (Histogram)_all.GetOrAdd(name, _ => new Histogram(name, help, labels, bounds));

    /// <summary>Returns all metrics, including the process's, in the Prometheus text format.</summary>
    public string Expose() => MetricsText.Of(text =>
    {
        foreach (Metric metric in _all.Values.OrderBy(static m => m.Name, StringComparer.Ordinal))
        {
            metric.Write(text);
        }

        ProcessMetrics.Write(text);
    });
}

/// <summary>A named metric with one series per combination of label values.</summary>
[Obsolete("Use System.Diagnostics.Metrics.")]
public abstract class Metric(string name, string type, string help, IReadOnlyList<string> labels)
{
    private const char Separator = '\u0001';

    /// <summary>The metric's name.</summary>
    public string Name { get; } = name;

    /// <summary>The Prometheus type: counter, gauge or histogram.</summary>
    public string Type { get; } = type;

    /// <summary>The metric's HELP text.</summary>
    public string Help { get; } = help;

    internal abstract void Write(MetricsText text);

    private protected static string KeyOf(ReadOnlySpan<string> values) => string.Join(Separator, values);

    private protected IEnumerable<(string Labels, T Value)> Sorted<T>(IEnumerable<KeyValuePair<string, T>> series) =>
        series.OrderBy(static s => s.Key, StringComparer.Ordinal)
            .Select(s => (MetricsText.Labels([.. labels.Zip(s.Key.Split(Separator))]), s.Value));
}

/// <summary>A counter, or a gauge when registered as one.</summary>
[Obsolete("Use System.Diagnostics.Metrics.")]
public sealed class Counter : Metric
{
    private readonly ConcurrentDictionary<string, StrongBox> _series = new(StringComparer.Ordinal);

    internal Counter(string name, string type, string help, IReadOnlyList<string> labels)
        : base(name, type, help, labels)
    {
    }

    /// <summary>Adds <paramref name="delta"/> to the series with these label values.</summary>
    public void Add(long delta, params ReadOnlySpan<string> labels) =>
        Interlocked.Add(ref _series.GetOrAdd(KeyOf(labels), static _ => new StrongBox()).Value, delta);

    internal override void Write(MetricsText text) =>
        text.Add(Name, Type, Help, Sorted(_series).Select(static s => (s.Labels, Interlocked.Read(ref s.Value.Value))));

    private sealed class StrongBox
    {
        public long Value;
    }
}

/// <summary>A histogram with fixed bounds.</summary>
[Obsolete("Use System.Diagnostics.Metrics.")]
public sealed class Histogram : Metric
{
    private readonly ConcurrentDictionary<string, Base.Histogram> _series = new(StringComparer.Ordinal);
    private readonly double[] _bounds;

    internal Histogram(string name, string help, IReadOnlyList<string> labels, IReadOnlyList<double> bounds)
        : base(name, "histogram", help, labels) => _bounds = [.. bounds];

    /// <summary>Records a value in the series with these label values.</summary>
    public void Observe(double value, params ReadOnlySpan<string> labels) =>
        _series.GetOrAdd(KeyOf(labels), _ => new Base.Histogram(_bounds)).Observe(value);

    internal override void Write(MetricsText text) => text.Histograms(Name, Help, Sorted(_series));
}
