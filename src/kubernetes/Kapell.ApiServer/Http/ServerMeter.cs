using System.Diagnostics.Metrics;
using Kapell.Component.Metrics;

namespace Kapell.ApiServer.Http;

/// <summary>
/// The meter of one API server, isolated from other API servers in the process, and the text of its <c>/metrics</c>. The text includes the
/// process's other components: in <c>kapell up</c>, the scheduler, controllers and proxy.
/// </summary>
internal sealed class ServerMeter : IDisposable
{
    private readonly Meter _meter;
    private readonly MeterText _text;

    public ServerMeter()
    {
        _text = new MeterText(scope: this);
        _meter = new Meter("Kapell.ApiServer", null, null, scope: this);
    }

    /// <summary>Lists the custom resources whose definition was deleted, as GROUP/PLURAL. A scrape drops their series.</summary>
    public Func<IEnumerable<string>> DeletedResources { get; set; } = static () => [];

    public Counter<long> Counter(string name, string help) => _meter.CreateCounter<long>(name, null, help);

    public Histogram<double> Histogram(string name, string help, double[] bounds) =>
        _meter.CreateHistogram(name, null, help, null, new InstrumentAdvice<double> { HistogramBucketBoundaries = bounds });

    public UpDownCounter<long> UpDownCounter(string name, string help) => _meter.CreateUpDownCounter<long>(name, null, help);

    /// <param name="observe">Called at each scrape.</param>
    public void Gauge(string name, string help, Func<IEnumerable<Measurement<long>>> observe) =>
        _meter.CreateObservableGauge(name, observe, null, help);

    public string Write()
    {
        static object? Label(KeyValuePair<string, object?>[] tags, string name) => Array.Find(tags, tag => tag.Key == name).Value;
        HashSet<string> deleted = [.. DeletedResources()];
        if (deleted.Count > 0)
        {
            _text.Forget(_meter, tags => deleted.Contains($"{Label(tags, "group")}/{Label(tags, "resource")}"));
        }

        return _text.Write();
    }

    public void Dispose()
    {
        _meter.Dispose();
        _text.Dispose();
    }
}
