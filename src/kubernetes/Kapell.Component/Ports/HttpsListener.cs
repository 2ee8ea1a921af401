using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using Kapell.Client.Certificates;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Core.Features;
using Microsoft.AspNetCore.Server.Kestrel.Https;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.DependencyInjection;

namespace Kapell.Component.Ports;

/// <summary>Makes Kestrel listen on one address with TLS, as <see cref="ListenerOptions"/> says.</summary>
/// <param name="askClient">Adds the request for a client certificate to a handshake, if the server wants one.</param>
public sealed class HttpsListener(
    ListenerOptions options, ServerTlsRules rules, ServingCertificates certificates,
    Action<ConnectionContext, SslServerAuthenticationOptions> askClient)
{
    /// <summary>Serves the connections that choose HTTP/2; null leaves them to Kestrel.</summary>
    internal ConnectionDelegate? Http2 { get; set; }

    /// <summary>Adds the HTTPS endpoint to a web host.</summary>
    public void AddTo(IWebHostBuilder host, IPEndPoint address)
    {
        if (options.SharesPort)
        {
            host.ConfigureServices(static services =>
                services.Configure<SocketTransportOptions>(static sockets => sockets.CreateBoundListenSocket = BindShared));
        }

        host.ConfigureKestrel(kestrel =>
        {
            kestrel.AddServerHeader = false;
            kestrel.Limits.Http2.MaxStreamsPerConnection = options.StreamsMax;
            kestrel.Listen(address, listen =>
            {
                listen.Protocols = options.Http2 ? HttpProtocols.Http1AndHttp2 : HttpProtocols.Http1;
                listen.UseHttps(new TlsHandshakeCallbackOptions { HandshakeTimeout = ServerTlsRules.HandshakeMax, OnConnection = Begin });
                listen.Use(next => connection => (Http2 is { } own && IsHttp2(connection) ? own : next)(connection));
            });
        });
    }

    private static bool IsHttp2(ConnectionContext connection) =>
        connection.Features.Get<ITlsApplicationProtocolFeature>()?.ApplicationProtocol.Span.SequenceEqual("h2"u8) == true;

    private ValueTask<SslServerAuthenticationOptions> Begin(TlsHandshakeCallbackContext hello)
    {
        SslServerAuthenticationOptions handshake = new()
        {
            ServerCertificateContext = certificates.For(hello.ClientHelloInfo.ServerName ?? "", hello.Connection.LocalEndPoint),
        };
        rules.ApplyTo(handshake);
        askClient(hello.Connection, handshake);
        return ValueTask.FromResult(handshake);
    }

    private static Socket BindShared(EndPoint address)
    {
        Socket socket = new(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
        try
        {
            if (address is IPEndPoint { Address: { } any } && any.Equals(IPAddress.IPv6Any))
            {
                socket.DualMode = true;
            }

            // On Unix the runtime sets SO_REUSEPORT with this option.
            socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.ReuseAddress, true);
            socket.Bind(address);
            return socket;
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }
}
