using System.Diagnostics;
using OpenTelemetry;
using OpenTelemetry.Exporter;
using OpenTelemetry.Resources;
using OpenTelemetry.Trace;

namespace Kapell.Tracing;

/// <summary>
/// Samples and exports the spans of one component. A span with a parent follows the parent's sampling decision; other spans are sampled
/// at a fixed rate.
/// </summary>
public sealed class SpanPipeline : IDisposable
{
    /// <summary>The sampling rate at which every trace is recorded.</summary>
    public const int Million = 1_000_000;

    private readonly TracerProvider _provider;

    /// <summary>Starts the pipeline.</summary>
    /// <param name="name">The name of <see cref="Source"/>.</param>
    /// <param name="resource">The attributes that identify the component, such as its service name.</param>
    /// <param name="export">Adds the exporter, usually <see cref="ExportTo"/>.</param>
    public SpanPipeline(
        string name, ResourceBuilder resource, long samplingPerMillion, Func<TracerProviderBuilder, TracerProviderBuilder> export)
    {
        Source = new ActivitySource(name);
        _provider = export(Sdk.CreateTracerProviderBuilder().AddSource(name).SetResourceBuilder(resource)
            .SetSampler(new ParentBasedSampler(new TraceIdRatioBasedSampler((double)samplingPerMillion / Million)))).Build();
    }

    /// <summary>The source that starts the component's spans.</summary>
    public ActivitySource Source { get; }

    /// <summary>Exports in batches over OTLP with gRPC. No work waits for the collector; spans that it refuses are dropped.</summary>
    public static Func<TracerProviderBuilder, TracerProviderBuilder> ExportTo(Uri collector) =>
        builder => builder.AddOtlpExporter(exporter =>
        {
            (exporter.Endpoint, exporter.Protocol) = (collector, OtlpExportProtocol.Grpc);
            exporter.HttpClientFactory = () => new HttpClient(new SocketsHttpHandler { UseProxy = false })
            {
                Timeout = TimeSpan.FromMilliseconds(exporter.TimeoutMilliseconds),
            };
        });

    /// <summary>Exports the remaining spans, waiting a few seconds at most.</summary>
    public void Dispose()
    {
        _provider.Dispose();
        Source.Dispose();
    }
}
