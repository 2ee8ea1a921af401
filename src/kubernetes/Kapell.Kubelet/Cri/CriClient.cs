using Grpc.Core;
using Grpc.Net.Client;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Tracing;

namespace Kapell.Kubelet.Cri;

/// <summary>Clients for the CRI runtime service and image service, over any gRPC call invoker.</summary>
internal sealed class CriClient : IDisposable
{
    private readonly IDisposable[] _owned = [];

    /// <param name="address">The runtime's address as shown in error messages.</param>
    public CriClient(CallInvoker runtime, string address, TimeProvider time)
        : this(runtime, runtime, address, CriTimeouts.Usual, time)
    {
    }

    private CriClient(GrpcChannel runtime, GrpcChannel images, string address, TimeSpan timeout, TimeProvider time)
        : this(runtime.CreateCallInvoker(), images.CreateCallInvoker(), address, timeout, time) => _owned = [runtime, images];

    private CriClient(CallInvoker runtime, CallInvoker images, string address, TimeSpan timeout, TimeProvider time)
    {
        void Observe(string method, TimeSpan took, bool failed) => Observer?.Invoke(method, took, failed);
        Address = address;
        Runtime = new RuntimeService.RuntimeServiceClient(new CriTimeouts(runtime, timeout, Observe, () => Traces, time));
        Images = new ImageService.ImageServiceClient(new CriTimeouts(images, timeout, Observe, () => Traces, time));
    }

    public string Address { get; }

    /// <summary>Called after each CRI call with the method name, the duration, and whether the call failed.</summary>
    public Action<string, TimeSpan, bool>? Observer { get; set; }

    /// <summary>Receives a span for each call within a sampled trace; null if tracing is off.</summary>
    public KubeletTraces? Traces { get; set; }

    public RuntimeService.RuntimeServiceClient Runtime { get; }

    public ImageService.ImageServiceClient Images { get; }

    /// <summary>A client of the runtime behind a unix socket.</summary>
    /// <param name="endpoint"><c>unix:///run/containerd/containerd.sock</c> or a bare path.</param>
    /// <param name="imageEndpoint">The image service's socket; empty to use the runtime's.</param>
    public static CriClient Open(string endpoint, TimeProvider time, string imageEndpoint = "", TimeSpan? timeout = null)
    {
        GrpcChannel channel = UnixChannel.Open(endpoint);
        return new CriClient(channel, imageEndpoint.Length > 0 ? UnixChannel.Open(imageEndpoint) : channel, UnixChannel.PathOf(endpoint),
            timeout ?? CriTimeouts.Usual, time);
    }

    /// <summary>Formats a CRI error for events and statuses, the way Go's gRPC client prints it.</summary>
    public static string Text(RpcException error) => $"rpc error: code = {error.StatusCode} desc = {error.Status.Detail}";

    public void Dispose() => Array.ForEach(_owned, static channel => channel.Dispose());
}
