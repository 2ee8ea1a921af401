using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using Kapell.Base;

namespace Kapell.Component.Metrics;

/// <summary>
/// A component's metrics registry: collects the measurements of Kapell's meters since its creation and renders them in Prometheus' text
/// format. The counter <c>workqueue.adds</c> becomes <c>workqueue_adds_total</c>.
/// </summary>
public sealed class MeterText : IDisposable
{
    private const string Ours = "Kapell.";
    private readonly MeterListener _listener = new();
    private readonly ConcurrentQueue<MetricFamily> _families = new();
    private readonly Lock _scrape = new(); // one scrape at a time: each empties and refills the observable families

    /// <summary>Collects the meters without a scope, which all components in the process share.</summary>
    public MeterText()
        : this(null)
    {
    }

    /// <summary>Collects the meters of the given scope and those without a scope.</summary>
    /// <param name="scope">The value of <c>Meter.Scope</c> to collect; null for none.</param>
    public MeterText(object? scope)
    {
        _listener.InstrumentPublished = (instrument, listener) =>
        {
            Meter meter = instrument.Meter;
            if (meter.Name.StartsWith(Ours, StringComparison.Ordinal) && (meter.Scope is null || meter.Scope == scope))
            {
                MetricFamily family = new(instrument);
                _families.Enqueue(family);
                listener.EnableMeasurementEvents(instrument, family);
            }
        };
        _listener.SetMeasurementEventCallback<long>(static (_, value, tags, family) => ((MetricFamily)family!).Record(value, tags));
        _listener.SetMeasurementEventCallback<double>(static (_, value, tags, family) => ((MetricFamily)family!).Record(value, tags));
        _listener.Start();
    }

    /// <summary>Renders all metrics, including the process metrics, in Prometheus' text format.</summary>
    public string Write() => MetricsText.Of(text =>
    {
        lock (_scrape)
        {
            foreach (MetricFamily family in _families)
            {
                family.ForgetObserved();
            }

            _listener.RecordObservableInstruments();
            foreach (MetricFamily family in _families.OrderBy(static f => f.Name, StringComparer.Ordinal))
            {
                family.Write(text);
            }
        }

        ProcessMetrics.Write(text);
    });

    /// <summary>Drops the series of a meter whose labels name something that no longer exists.</summary>
    internal void Forget(Meter meter, Func<KeyValuePair<string, object?>[], bool> isGone)
    {
        foreach (MetricFamily family in _families)
        {
            family.Forget(meter, isGone);
        }
    }

    /// <inheritdoc/>
    public void Dispose() => _listener.Dispose();
}
