using System.Net;
using System.Net.Sockets;
using Google.Protobuf;
using Grpc.Core;
using Grpc.Net.Client;

namespace Kapell.Transport.Probing;

/// <summary>Probes a TCP port or a gRPC server, for containers and for Consul's checks.</summary>
internal static class PortProbes
{
    public static async Task<HandlerResult> TcpAsync(string host, int port, CancellationToken cancellation)
    {
        try
        {
            using Socket socket = new(SocketType.Stream, ProtocolType.Tcp);
            await socket.ConnectAsync(host, port, cancellation);
            return new HandlerResult(true, "");
        }
        catch (SocketException e)
        {
            return new HandlerResult(false, Dial(host, port, e));
        }
    }

    /// <summary>Calls grpc.health.v1.Health/Check, and disposes the handler.</summary>
    public static async Task<HandlerResult> GrpcAsync(Uri server, string service, HttpMessageHandler handler,
        CancellationToken cancellation)
    {
        // Encoded by hand: request field 1 is the service, response field 1 the status (1 = SERVING).
        using GrpcChannel channel = GrpcChannel.ForAddress(server,
            new GrpcChannelOptions { HttpHandler = handler, DisposeHttpClient = true });
        Marshaller<byte[]> bytes = Marshallers.Create(static b => b, static b => b);
        Method<byte[], byte[]> method = new(MethodType.Unary, "grpc.health.v1.Health", "Check", bytes, bytes);
        byte[] request = new Google.Protobuf.WellKnownTypes.StringValue { Value = service }.ToByteArray(); // also field 1
        try
        {
            byte[] answer = await channel.CreateCallInvoker().AsyncUnaryCall(method, null, new CallOptions(cancellationToken: cancellation),
                request);
            bool serving = answer is [0x08, 1, ..];
            return new HandlerResult(serving, serving ? "" : "service unhealthy (responded with \"NOT_SERVING\")");
        }
        catch (RpcException e) when (e.StatusCode != StatusCode.Cancelled)
        {
            string error = $"rpc error: code = {e.StatusCode} desc = {e.Status.Detail}";
            return new HandlerResult(false, $"error: health rpc probe failed: {error}");
        }
    }

    /// <summary>Formats a connection error the way Go's net.Dial does.</summary>
    public static string Dial(string host, int port, SocketException e)
    {
        string why = e.SocketErrorCode switch
        {
            SocketError.ConnectionRefused => "connect: connection refused",
            SocketError.HostUnreachable => "connect: no route to host",
            SocketError.NetworkUnreachable => "connect: network is unreachable",
            SocketError.TimedOut => "i/o timeout",
            _ => e.Message,
        };
        bool isV6 = IPAddress.TryParse(host, out IPAddress? ip) && ip.AddressFamily == AddressFamily.InterNetworkV6;
        return $"dial tcp {(isV6 ? $"[{host}]" : host)}:{port}: {why}";
    }
}
