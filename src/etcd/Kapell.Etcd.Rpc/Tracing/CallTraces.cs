using System.Diagnostics;
using Kapell.Tracing;
using Kapell.Transport.Http2;
using OpenTelemetry.Resources;
using StatusCode = Grpc.Core.StatusCode;

namespace Kapell.Etcd.Rpc.Tracing;

/// <summary>
/// Records an OpenTelemetry span for each call, in the trace of the client's <c>traceparent</c> header, with the names and attributes of
/// Go's otelgrpc.
/// </summary>
internal sealed class CallTraces : IDisposable
{
    private readonly SpanPipeline _spans;

    public CallTraces(TracingOptions options)
    {
        ResourceBuilder resource = ResourceBuilder.CreateEmpty().AddService(
            options.ServiceName, autoGenerateServiceInstanceId: false,
            serviceInstanceId: options.InstanceId.Length > 0 ? options.InstanceId : null);
        _spans = new SpanPipeline("Kapell.Etcd.Server", resource, options.SamplingPerMillion, SpanPipeline.ExportTo(options.Address));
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
        Activity? span = _spans.Source.StartActivity(ActivityKind.Server, parent, name: name);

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

    public void Dispose() => _spans.Dispose();
}
