using System.Diagnostics;
using OpenTelemetry;
using OpenTelemetry.Exporter;
using OpenTelemetry.Resources;
using OpenTelemetry.Trace;

namespace Kapell.Kubelet.Tracing;

/// <summary>
/// Records spans of pod syncs, garbage collection and their CRI calls under upstream's names, and exports them in batches over OTLP. No
/// work waits for the collector; spans that it does not accept are dropped.
/// </summary>
internal sealed class KubeletTraces : IDisposable
{
    public const int Million = 1_000_000;
    private const string SourceName = "Kapell.Kubelet";
    private readonly ActivitySource _source = new(SourceName);
    private readonly TracerProvider _provider;

    public KubeletTraces(Uri collector, int perMillion, string nodeName)
        : this(perMillion, nodeName, builder => builder.AddOtlpExporter(
            exporter => (exporter.Endpoint, exporter.Protocol) = (collector, OtlpExportProtocol.Grpc)))
    {
    }

    /// <param name="export">Adds the exporter.</param>
    internal KubeletTraces(int perMillion, string nodeName, Func<TracerProviderBuilder, TracerProviderBuilder> export) =>
        _provider = export(Sdk.CreateTracerProviderBuilder()
            .AddSource(SourceName)
            .SetResourceBuilder(ResourceBuilder.CreateEmpty().AddService("kubelet", serviceInstanceId: nodeName)
                .AddAttributes([new("host.name", nodeName)]))
            .SetSampler(new ParentBasedSampler(new TraceIdRatioBasedSampler((double)perMillion / Million))))
            .Build();

    /// <summary>Starts a new trace, whose span is the current one of the calling task until it is disposed.</summary>
    public Activity? Begin(string name)
    {
        Activity.Current = null;
        return _source.StartActivity(name);
    }

    /// <summary>
    /// Starts the span of a CRI call within a sampled trace; null otherwise. Probes inherit the span of the sync that started them and
    /// outlive it, so an ended span is never used as a parent.
    /// </summary>
    public Activity? BeginCall(string name) => Activity.Current is { Recorded: true, IsStopped: false } current && current.Source == _source
        ? _source.StartActivity(name, ActivityKind.Client) : null;

    /// <summary>Flushes the remaining spans, waiting a few seconds at most.</summary>
    public void Dispose()
    {
        _provider.Dispose();
        _source.Dispose();
    }
}
