using Grpc.Core;

namespace Kapell.Etcd.Proxy.Forwarding;

/// <summary>Forwards unary calls as raw bytes to the members round-robin, failing over when one is unavailable.</summary>
internal sealed class UpstreamCalls(Upstreams upstreams)
{
    /// <summary>The number of endpoints, at least one.</summary>
    public int Members => Math.Max(1, upstreams.Endpoints.Count);

    /// <summary>Calls the next member and fails over to the others if it is unavailable.</summary>
    /// <param name="method">The gRPC method to call.</param>
    /// <param name="sent">The request.</param>
    /// <param name="options">Headers, deadline and cancellation.</param>
    /// <param name="isReader">True if the request is idempotent, so that it may be retried even after it was sent.</param>
    /// <exception cref="RpcException">A member returned an error, or no member is reachable.</exception>
    public async Task<byte[]> AskAsync(Method<byte[], byte[]> method, byte[] sent, CallOptions options, bool isReader)
    {
        RpcException last = new(new Status(StatusCode.Unavailable, "no endpoint is known"));
        foreach (Upstream upstream in upstreams.InOrder())
        {
            try
            {
                using AsyncUnaryCall<byte[]> call = upstream.Channel.CreateCallInvoker().AsyncUnaryCall(method, null, options, sent);
                byte[] answer = await call;
                upstreams.Heard(upstream);
                return answer;
            }
            catch (Exception e) when (IsLost(e, options.CancellationToken))
            {
                last = Plain(e, upstream);
                upstreams.Suspect(upstream, last.Status.Detail);
                if (!isReader && e is RpcException failed && !NeverSent(failed))
                {
                    break;
                }
            }
        }

        throw last;
    }

    /// <summary>Builds call options that forward the client's headers, deadline and cancellation.</summary>
    public static CallOptions OptionsOf(ServerCallContext context)
    {
        Metadata headers = [];
        foreach (Metadata.Entry entry in context.RequestHeaders)
        {
            // Do not forward headers that describe the client's own connection.
            if (entry.Key is not ("user-agent" or "host" or "content-length"))
            {
                headers.Add(entry);
            }
        }

        DateTime? deadline = context.Deadline == DateTime.MaxValue ? null : context.Deadline;
        return new CallOptions(headers, deadline, context.CancellationToken);
    }

    /// <summary>
    /// True if the failure means that the member is unavailable, or that its channel was closed after it left the cluster.
    /// </summary>
    private static bool IsLost(Exception e, CancellationToken client) => !client.IsCancellationRequested
        && e is ObjectDisposedException or RpcException { StatusCode: StatusCode.Unavailable or StatusCode.Cancelled };

    /// <summary>
    /// Returns the member's status without the client library's additions. For a connection failure it names the member and the cause.
    /// </summary>
    public static RpcException Plain(Exception e, Upstream upstream) => e is RpcException { StatusCode: not StatusCode.Cancelled } told
        ? Plain(told, upstream)
        : new RpcException(new Status(StatusCode.Unavailable,
            $"etcd grpc-proxy: {upstream.Address} does not respond, or is no longer a member"));

    private static RpcException Plain(RpcException e, Upstream upstream) => new(
        new Status(e.StatusCode, e.Status.DebugException is not { } here ? e.Status.Detail
            : NeverSent(e) ? $"etcd grpc-proxy: cannot connect to {upstream.Address}: {here.GetBaseException().Message}"
            : $"etcd grpc-proxy: the connection to {upstream.Address} broke: {here.Message}"), e.Trailers);

    private static bool NeverSent(RpcException e) => e.Status.DebugException
        is HttpRequestException { HttpRequestError: HttpRequestError.ConnectionError or HttpRequestError.SecureConnectionError
            or HttpRequestError.NameResolutionError };
}
