using System.Globalization;
using Kapell.Base;
using Kapell.Kubelet.Tracing;
using static Kapell.Kubelet.Flags.FlagText;

namespace Kapell.Kubelet.Flags;

/// <summary>The flags for OpenTelemetry traces.</summary>
internal sealed class TracingFlags
{
    private readonly FlagValue<string> _endpoint;
    private readonly FlagValue<int> _rate;

    public TracingFlags(SettingTable table)
    {
        table.Flags.Group("Traces");
        _endpoint = table.String("tracing-endpoint", "tracing.endpoint", "localhost:4317", "The OTLP collector, over gRPC without TLS.");
        _rate = table.Int("tracing-sampling-rate-per-million", "tracing.samplingRatePerMillion", 0,
            "How many of a million pod syncs and garbage collections are traced; 0: none.");
    }

    public KubeletOptions Apply(KubeletOptions options)
    {
        Require(_rate.Value is >= 0 and <= KubeletTraces.Million,
            $"--tracing-sampling-rate-per-million must be 0 to {KubeletTraces.Million}");
        return _rate.Value == 0 ? options : options with { TraceCollector = Collector(), TracesPerMillion = _rate.Value };
    }

    private Uri Collector()
    {
        string address = _endpoint.Value.StartsWith("dns:///", StringComparison.Ordinal) ? _endpoint.Value["dns:///".Length..]
            : _endpoint.Value;
        return ushort.TryParse(address.AsSpan(address.LastIndexOf(':') + 1), NumberStyles.None, CultureInfo.InvariantCulture, out _)
            && Uri.TryCreate("http://" + address, UriKind.Absolute, out Uri? collector) && collector.PathAndQuery == "/" ? collector
            : throw new FlagException($"--tracing-endpoint: \"{_endpoint.Value}\" is not HOST:PORT of a collector");
    }
}
