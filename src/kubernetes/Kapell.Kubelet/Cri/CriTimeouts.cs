using System.Diagnostics;
using Grpc.Core;
using Kapell.Client;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Tracing;

namespace Kapell.Kubelet.Cri;

/// <summary>Applies a timeout to CRI calls, so that an unresponsive runtime cannot block the kubelet forever.</summary>
/// <remarks>Kubernetes: pkg/kubelet/cri/remote/remote_runtime.go, remote_image.go</remarks>
internal sealed class CriTimeouts(
    CallInvoker inner, TimeSpan usual, Action<string, TimeSpan, bool> observe, Func<KubeletTraces?> traces, TimeProvider time)
    : UnaryInvoker
{
    /// <summary>Upstream's default of <c>--runtime-request-timeout</c>.</summary>
    public static readonly TimeSpan Usual = TimeSpan.FromMinutes(2);

    /// <summary>The timeout for a request; null for no timeout.</summary>
    private TimeSpan? For(object request) => request switch
    {
        PullImageRequest => null,
        ExecSyncRequest { Timeout: <= 0 } => null,
        ExecSyncRequest exec => usual + Seconds(exec.Timeout),
        StopContainerRequest stop => usual + Seconds(stop.Timeout),
        RunPodSandboxRequest => usual * 2,
        _ => usual,
    };

    protected override async Task<TResponse> CallAsync<TRequest, TResponse>(Method<TRequest, TResponse> method, CallOptions options,
        TRequest request)
    {
        long begun = time.GetTimestamp();
        bool failed = true;
        using Activity? span = traces()?.BeginCall(method.FullName.TrimStart('/'))?.SetTag("rpc.system", "grpc")
            .SetTag("rpc.service", method.ServiceName).SetTag("rpc.method", method.Name);

        // The header lets the runtime continue the trace with its own spans.
        options = span?.Id is { } id ? options.WithHeaders(new Metadata { { "traceparent", id } }) : options;
        try
        {
            TResponse answer = await LimitedAsync(method, options, request);
            failed = false;
            return answer;
        }
        finally
        {
            span?.SetStatus(failed ? ActivityStatusCode.Error : ActivityStatusCode.Unset);
            observe(method.Name, time.GetElapsedTime(begun), failed);
        }
    }

    private async Task<TResponse> LimitedAsync<TRequest, TResponse>(Method<TRequest, TResponse> method, CallOptions options,
        TRequest request)
        where TRequest : class
        where TResponse : class
    {
        if (For(request) is not { } limit)
        {
            return await inner.AsyncUnaryCall(method, null, options, request);
        }

        using CancellationTokenSource timer = new(Waits.ForTimer(limit), time);
        using CancellationTokenSource both = CancellationTokenSource.CreateLinkedTokenSource(options.CancellationToken, timer.Token);
        try
        {
            return await inner.AsyncUnaryCall(method, null, options.WithCancellationToken(both.Token), request);
        }
        catch (RpcException) when (timer.IsCancellationRequested && !options.CancellationToken.IsCancellationRequested)
        {
            throw new RpcException(new Status(StatusCode.DeadlineExceeded,
                $"the container runtime did not answer {method.Name} within {limit.TotalSeconds:0} s"));
        }
    }

    // A pod's spec may hold any number of seconds, but a .NET timer allows at most 49 days.
    private static TimeSpan Seconds(long seconds) => TimeSpan.FromSeconds(Math.Clamp(seconds, 0, (long)TimeSpan.FromDays(40).TotalSeconds));
}
