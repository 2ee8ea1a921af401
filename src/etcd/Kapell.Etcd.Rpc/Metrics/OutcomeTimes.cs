using Kapell.Base;

namespace Kapell.Etcd.Rpc.Metrics;

/// <summary>Two duration histograms in seconds: one for successes, one for failures.</summary>
internal sealed class OutcomeTimes(Func<Histogram> make)
{
    private readonly Histogram _good = make();
    private readonly Histogram _bad = make();

    public void Observe(double seconds, bool success) => (success ? _good : _bad).Observe(seconds);

    /// <summary>Returns the histograms with etcd's "success" label. The failure series appears only after the first failure.</summary>
    public IEnumerable<(string Labels, Histogram Times)> Show(string labels = "")
    {
        yield return (labels + "success=\"true\"", _good);
        if (_bad.Cumulated()[^1] > 0)
        {
            yield return (labels + "success=\"false\"", _bad);
        }
    }
}
