using System.Diagnostics;
using Kapell.Tracing;
using OpenTelemetry.Resources;
using OpenTelemetry.Trace;

namespace Kapell.Kubelet.Tracing;

/// <summary>Records spans of pod syncs, garbage collection and their CRI calls, under upstream's names.</summary>
internal sealed class KubeletTraces : IDisposable
{
    public const int Million = SpanPipeline.Million;
    private readonly SpanPipeline _spans;

    public KubeletTraces(Uri collector, int perMillion, string nodeName)
        : this(perMillion, nodeName, SpanPipeline.ExportTo(collector))
    {
    }

    /// <param name="export">Adds the exporter.</param>
    internal KubeletTraces(int perMillion, string nodeName, Func<TracerProviderBuilder, TracerProviderBuilder> export) =>
        _spans = new SpanPipeline(
            "Kapell.Kubelet",
            ResourceBuilder.CreateEmpty().AddService("kubelet", serviceInstanceId: nodeName).AddAttributes([new("host.name", nodeName)]),
            perMillion, export);

    /// <summary>Starts a new trace, whose span is the current one of the calling task until it is disposed.</summary>
    public Activity? Begin(string name)
    {
        Activity.Current = null;
        return _spans.Source.StartActivity(name);
    }

    /// <summary>
    /// Starts the span of a CRI call within a sampled trace; null otherwise. Probes inherit the span of the sync that started them and
    /// outlive it, so an ended span is never used as a parent.
    /// </summary>
    public Activity? BeginCall(string name) =>
        Activity.Current is { Recorded: true, IsStopped: false } current && current.Source == _spans.Source
            ? _spans.Source.StartActivity(name, ActivityKind.Client) : null;

    public void Dispose() => _spans.Dispose();
}
