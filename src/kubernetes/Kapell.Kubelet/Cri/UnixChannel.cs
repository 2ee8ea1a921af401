using Grpc.Core;
using Grpc.Net.Client;
using Kapell.Component.Ports;

namespace Kapell.Kubelet.Cri;

/// <summary>Opens gRPC channels over Unix domain sockets.</summary>
internal static class UnixChannel
{
    private const int MessageBytesMax = 16 * 1024 * 1024;

    /// <param name="endpoint"><c>unix:///run/containerd/containerd.sock</c> or a bare path.</param>
    public static GrpcChannel Open(string endpoint)
    {
        SocketsHttpHandler handler = LocalSocket.Open(PathOf(endpoint));
        handler.EnableMultipleHttp2Connections = true;
        return GrpcChannel.ForAddress("http://localhost", new GrpcChannelOptions
        {
            HttpHandler = handler, DisposeHttpClient = true, MaxReceiveMessageSize = MessageBytesMax,
            Credentials = ChannelCredentials.Insecure,
        });
    }

    public static string PathOf(string endpoint) =>
        endpoint.StartsWith("unix://", StringComparison.Ordinal) ? endpoint["unix://".Length..] : endpoint;
}
