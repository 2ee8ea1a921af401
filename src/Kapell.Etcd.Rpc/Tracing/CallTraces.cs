using System.Diagnostics;
using Kapell.Etcd.Rpc.Http2;
using OpenTelemetry;
using OpenTelemetry.Exporter;
using OpenTelemetry.Resources;
using OpenTelemetry.Trace;
using StatusCode = Grpc.Core.StatusCode;

namespace Kapell.Etcd.Rpc.Tracing;

/// <summary>
/// Records an OpenTelemetry span for each call, in the trace of the client's <c>traceparent</c> header, with the names and attributes of
/// Go's otelgrpc. Spans are exported in batches and dropped if the collector fails; no call waits for the export.
/// </summary>
internal sealed class CallTraces : IDisposable
{
    private const string SourceName = "Kapell.Etcd.Server";
    private const double Million = 1_000_000;

    private readonly ActivitySource _source = new(SourceName);
    private readonly TracerProvider _provider;

    public CallTraces(TracingOptions options)
    {
        ResourceBuilder resource = ResourceBuilder.CreateEmpty().AddService(
            options.ServiceName, autoGenerateServiceInstanceId: false,
            serviceInstanceId: options.InstanceId.Length > 0 ? options.InstanceId : null);
        _provider = Sdk.CreateTracerProviderBuilder()
            .AddSource(SourceName)
            .SetResourceBuilder(resource)
            .SetSampler(new ParentBasedSampler(new TraceIdRatioBasedSampler(options.SamplingPerMillion / Million)))
            .AddOtlpExporter(exporter => (exporter.Endpoint, exporter.Protocol) = (options.Address, OtlpExportProtocol.Grpc))
            .Build();
    }

    /// <summary>Starts the span of a call; null if the call is not sampled.</summary>
    /// <param name="method">The full method name, such as "/etcdserverpb.KV/Put".</param>
    public Activity? Begin(string method, Http2Stream stream)
    {
        ActivityContext parent = default;
        if (stream.Find("traceparent"u8)?.ValueText is { } trace)
        {
            // An invalid traceparent starts a new trace, as W3C Trace Context requires.
            ActivityContext.TryParse(trace, stream.Find("tracestate"u8)?.ValueText, isRemote: true, out parent);
        }

        Activity? around = Activity.Current;
        string name = method[1..];
        int slash = name.IndexOf('/', StringComparison.Ordinal);
        Activity? span = _source.StartActivity(ActivityKind.Server, parent, name: name);

        // Restore the current activity, because this thread goes on to serve other calls.
        Activity.Current = around;
        span?.SetTag("rpc.system", "grpc").SetTag("rpc.service", name[..slash]).SetTag("rpc.method", name[(slash + 1)..]);
        return span;
    }

    public static void End(Activity span, StatusCode code)
    {
        span.SetTag("rpc.grpc.status_code", (int)code);
        if (code is StatusCode.Unknown or StatusCode.DeadlineExceeded or StatusCode.Unimplemented or StatusCode.Internal
            or StatusCode.Unavailable or StatusCode.DataLoss)
        {
            // OpenTelemetry's gRPC conventions mark only these codes as server errors; the rest are client errors.
            span.SetStatus(ActivityStatusCode.Error);
        }

        Activity? around = Activity.Current;
        span.Stop();
        Activity.Current = around;
    }

    /// <summary>Exports the remaining spans, waiting a few seconds at most.</summary>
    public void Dispose()
    {
        _provider.Dispose();
        _source.Dispose();
    }
}
