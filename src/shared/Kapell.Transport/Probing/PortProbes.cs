using System.Net.Security;
using Google.Protobuf;
using Grpc.Core;
using Grpc.Net.Client;

namespace Kapell.Transport.Probing;

/// <summary>Probes a TCP port or a gRPC server, for containers and for Consul's checks.</summary>
internal static class PortProbes
{
    /// <param name="tls">Null for plain text.</param>
    public static async Task<HandlerResult> TcpAsync(
        string host, int port, SslClientAuthenticationOptions? tls, CancellationToken cancellation)
    {
        try
        {
            await using Stream connection = await ProbeDialer.OpenAsync(host, port, tls, cancellation);
            return new HandlerResult(true, "");
        }
        catch (IOException e)
        {
            return new HandlerResult(false, e.Message);
        }
    }

    /// <summary>Calls grpc.health.v1.Health/Check.</summary>
    /// <param name="tls">Null for plain text.</param>
    public static async Task<HandlerResult> GrpcAsync(
        string host, int port, string service, SslClientAuthenticationOptions? tls, CancellationToken cancellation)
    {
        using SocketsHttpHandler handler = new()
        {
            UseProxy = false,
            AllowAutoRedirect = false,
            SslOptions = tls,
            ConnectCallback = (_, _) => ProbeDialer.OpenAsync(host, port, tls: null, cancellation),
        };

        // The handler takes the server's name for TLS from the URL.
        string authority = ProbeDialer.Join((tls?.TargetHost ?? host) is { Length: > 0 } name ? name : "localhost", port);
        using GrpcChannel channel = GrpcChannel.ForAddress($"{(tls is null ? "http" : "https")}://{authority}",
            new GrpcChannelOptions { HttpHandler = handler });

        // Encoded by hand: request field 1 is the service, response field 1 the status (1 = SERVING).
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
        catch (RpcException e)
        {
            cancellation.ThrowIfCancellationRequested();
            string error = $"rpc error: code = {e.StatusCode} desc = {e.Status.Detail}";
            return new HandlerResult(false, $"error: health rpc probe failed: {error}");
        }
    }
}
