using Grpc.Core;

namespace Kapell.Etcd.Protocol;

/// <summary>Writes to the request stream of a call, and reports a broken connection as every other part of a call does.</summary>
/// <remarks>
/// If the connection breaks while a call starts, Grpc.Net.Client throws the transport's exception from a write, not an
/// <see cref="RpcException"/>. Callers that reconnect on an <see cref="RpcException"/> would end.
/// </remarks>
public static class RequestStreams
{
    /// <param name="isLast">Also closes the request stream.</param>
    /// <exception cref="RpcException">The call has failed or ended.</exception>
    public static async Task SendAsync<T>(this IClientStreamWriter<T> stream, T request, bool isLast, CancellationToken cancellation)
    {
        try
        {
            await stream.WriteAsync(request, cancellation).ConfigureAwait(false);
            if (isLast)
            {
                await stream.CompleteAsync().ConfigureAwait(false);
            }
        }
        catch (Exception e) when (e is not RpcException)
        {
            // A cancelled write disposes its call, and can then fail with an ObjectDisposedException.
            cancellation.ThrowIfCancellationRequested();
            throw new RpcException(new Status(StatusCode.Unavailable, $"the call ended while its request was sent: {e.Message}", e));
        }
    }
}
