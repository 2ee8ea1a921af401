using System.Diagnostics.Metrics;

namespace Kapell.Client;

/// <summary>The metric <c>kapell.failures</c>: failures on single objects that a component survived. Each is also logged.</summary>
public static class Failures
{
    /// <summary>The name of the <c>Meter</c> with this library's metrics, for OpenTelemetry's <c>AddMeter</c>.</summary>
    public const string MeterName = "Kapell.Client";
    private static readonly Meter Meter = new(MeterName);
    private static readonly Counter<long> Counter = Meter.CreateCounter<long>("kapell.failures", "{failure}",
        "Failures on one object that a component survived");

    /// <summary>Adds one to the counter <c>kapell.failures</c> of a component.</summary>
    public static void Count(string component) => Counter.Add(1, new KeyValuePair<string, object?>("component", component));
}
