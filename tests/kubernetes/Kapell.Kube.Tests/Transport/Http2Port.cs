using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Cryptography.X509Certificates;
using Kapell.ApiServer.Transport;
using Kapell.Kube.Tests.Server;
using Kapell.Transport.Polling;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging.Abstractions;

namespace Kapell.Kube.Tests.Transport;

/// <summary>The API server's sockets and HTTP/2 on a loopback port, with the test's own handler.</summary>
internal sealed class Http2Port : IAsyncDisposable
{
    public const int StreamsMax = 100;
    private readonly TestAuthority _authority = new("ca", DateTimeOffset.UtcNow);
    private readonly X509Certificate2 _certificate;
    private readonly WebApplication _app;

    private Http2Port(RequestDelegate handle)
    {
        _certificate = _authority.Sign("CN=server", TestAuthority.ForServers);
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.Services.AddLogging();
        builder.WebHost.UseKestrelCore().UseKestrelHttpsConfiguration().ConfigureKestrel(k => k.Listen(IPAddress.Loopback, 0, listen =>
        {
            listen.Protocols = HttpProtocols.Http2;
            listen.UseHttps(_certificate)
                .Run(c => new Http2Server(c, handle, StreamsMax, TimeProvider.System, NullLogger.Instance).RunAsync());
        }));
        new PolledSockets(TimeProvider.System, isShared: true).AddTo(builder.Services);
        _app = builder.Build();
    }

    /// <summary>Sends all requests over one connection.</summary>
    public HttpClient Client =>
        field ??= new HttpClient(new SocketsHttpHandler { SslOptions = Tls, Expect100ContinueTimeout = Timeout.InfiniteTimeSpan })
        {
            BaseAddress = Address,
            DefaultRequestVersion = HttpVersion.Version20,
            DefaultVersionPolicy = HttpVersionPolicy.RequestVersionExact,
        };

    private Uri Address => new(_app.Urls.First());

    private SslClientAuthenticationOptions Tls => new()
    {
        TargetHost = "server",
        ApplicationProtocols = [SslApplicationProtocol.Http2],
        RemoteCertificateValidationCallback = (_, presented, _, _) => _certificate.Equals(presented),
    };

    public static async Task<Http2Port> StartAsync(RequestDelegate handle)
    {
        Http2Port port = new(handle);
        await port._app.StartAsync();
        return port;
    }

    /// <summary>Returns a TLS connection that has sent the preface and empty settings.</summary>
    public async Task<Stream> ConnectAsync()
    {
        Socket socket = new(SocketType.Stream, ProtocolType.Tcp);
        await socket.ConnectAsync(IPAddress.Loopback, Address.Port);
        SslStream tls = new(new NetworkStream(socket, ownsSocket: true));
        await tls.AuthenticateAsClientAsync(Tls);
        tls.Write("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\u0004\0\0\0\0\0"u8);
        return tls;
    }

    public async ValueTask DisposeAsync()
    {
        Client.Dispose();
        await _app.StopAsync();
        await _app.DisposeAsync();
        _certificate.Dispose();
        _authority.Dispose();
    }
}
