using Grpc.Core;

namespace Kapell.Kubelet.Cri;

/// <summary>Base class for call invokers that implement or forward CRI calls. Supports only asynchronous unary calls.</summary>
internal abstract class UnaryInvoker : CallInvoker
{
    /// <param name="method">The method's name without its service, such as <c>RunPodSandbox</c>.</param>
    /// <exception cref="RpcException">The runtime returned an error.</exception>
    protected abstract Task<TResponse> CallAsync<TRequest, TResponse>(Method<TRequest, TResponse> method, CallOptions options,
        TRequest request)
        where TRequest : class
        where TResponse : class;

    public override AsyncUnaryCall<TResponse> AsyncUnaryCall<TRequest, TResponse>(
        Method<TRequest, TResponse> method, string? host, CallOptions options, TRequest request) =>
        new(CallAsync(method, options, request), Task.FromResult(Metadata.Empty), static () => Status.DefaultSuccess,
            static () => Metadata.Empty, static () => { });

    public override TResponse BlockingUnaryCall<TRequest, TResponse>(
        Method<TRequest, TResponse> method, string? host, CallOptions options, TRequest request) => throw Unused(method.Name);

    public override AsyncServerStreamingCall<TResponse> AsyncServerStreamingCall<TRequest, TResponse>(
        Method<TRequest, TResponse> method, string? host, CallOptions options, TRequest request) => throw Unused(method.Name);

    public override AsyncClientStreamingCall<TRequest, TResponse> AsyncClientStreamingCall<TRequest, TResponse>(
        Method<TRequest, TResponse> method, string? host, CallOptions options) => throw Unused(method.Name);

    public override AsyncDuplexStreamingCall<TRequest, TResponse> AsyncDuplexStreamingCall<TRequest, TResponse>(
        Method<TRequest, TResponse> method, string? host, CallOptions options) => throw Unused(method.Name);

    private static NotSupportedException Unused(string method) =>
        new($"{method}: only asynchronous unary CRI calls are supported");
}
