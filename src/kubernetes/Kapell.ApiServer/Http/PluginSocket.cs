using Grpc.Core;
using Grpc.Net.Client;
using Kapell.Component.Ports;

namespace Kapell.ApiServer.Http;

/// <summary>The gRPC channel to a plugin on a Unix socket, with a timeout for each call.</summary>
/// <param name="path">The socket's path; <c>@NAME</c> is an abstract socket.</param>
internal sealed class PluginSocket(string path, TimeSpan timeout, TimeProvider time)
{
    public GrpcChannel Channel { get; } = GrpcChannel.ForAddress("http://localhost", new GrpcChannelOptions
    {
        HttpHandler = LocalSocket.Open(path.StartsWith('@') ? "\0" + path[1..] : path), DisposeHttpClient = true,
        Credentials = ChannelCredentials.Insecure,
    });

    /// <param name="failure">Builds the exception for a call that failed or timed out, from the reason.</param>
    public async Task<T> CallAsync<T>(Func<CancellationToken, AsyncUnaryCall<T>> call, Func<string, Exception> failure,
        CancellationToken cancellation)
    {
        using CancellationTokenSource late = new(timeout, time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, late.Token);
        try
        {
            return await call(either.Token);
        }
        catch (RpcException e)
        {
            cancellation.ThrowIfCancellationRequested();
            throw failure(late.IsCancellationRequested ? $"no answer within {timeout.TotalSeconds:0.###} s" : e.Status.Detail);
        }
    }
}
