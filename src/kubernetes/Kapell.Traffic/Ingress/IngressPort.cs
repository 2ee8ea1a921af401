using System.Buffers;
using System.IO.Pipelines;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.Client.Certificates;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Core.Features;
using Microsoft.AspNetCore.Server.Kestrel.Https;
using Microsoft.Extensions.Logging;

namespace Kapell.Traffic.Ingress;

/// <summary>A port of the ingress, which is open only while there is a route. Not thread-safe.</summary>
/// <param name="certificates">Null for plain HTTP.</param>
internal sealed class IngressPort(IPEndPoint address, IngressCertificates? certificates, RequestDelegate handle, TimeProvider time)
    : IAsyncDisposable
{
    public const int HeadersMax = 500;
    private const int HeaderBytesMax = 128 << 10, LineBytesMax = 64 << 10;
    private static readonly TimeSpan DrainTimeout = TimeSpan.FromSeconds(2), FirstBytesTimeout = TimeSpan.FromSeconds(30);
    private WebApplication? _open;

    public IPEndPoint Address => address;

    /// <summary>Adds the Gateways' certificates and TLS passthrough to a port for TLS.</summary>
    public TlsRouter? Router { get; init; }

    /// <summary>The clients whose threads also serve this port.</summary>
    public BackendClients? Clients { get; init; }

    public TrustedProxies Proxies { get; init; } = new([]);

    public bool IsTls => certificates is not null;

    public bool IsOpen => _open is not null;

    /// <summary>The port's number, which the system chooses if the address has none.</summary>
    public int Number => _open is null ? address.Port : new Uri(_open.Urls.First()).Port;

    /// <returns>Null if the port is open; else the reason.</returns>
    public async Task<string?> OpenAsync(CancellationToken cancellation)
    {
        WebApplication application = _open ?? Build();
        try
        {
            await (IsOpen ? Task.CompletedTask : application.StartAsync(cancellation));
            _open = application;
            return null;
        }
        catch (Exception e) when (e is IOException or SocketException)
        {
            await application.DisposeAsync();
            return e.GetBaseException().Message;
        }
    }

    /// <summary>Closes the port. It can be opened again.</summary>
    public async ValueTask DisposeAsync()
    {
        if (Interlocked.Exchange(ref _open, null) is { } application)
        {
            using CancellationTokenSource drained = new(DrainTimeout, time);
            await application.StopAsync(drained.Token);
            await application.DisposeAsync();
        }
    }

    private WebApplication Build()
    {
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.Logging.ClearProviders();
        builder.WebHost.UseKestrelCore().UseKestrelHttpsConfiguration().ConfigureKestrel(k =>
        {
            (k.AddServerHeader, k.AllowAlternateSchemes) = (false, true);
            k.RequestHeaderEncodingSelector = ConnectionHeader.EncodingOf;
            k.ResponseHeaderEncodingSelector = static _ => Encoding.Latin1; // keeps every byte
            k.Limits.MaxRequestBodySize = null; // an annotation or the backend sets the limit
            k.Limits.MinRequestBodyDataRate = k.Limits.MinResponseDataRate = null;
            k.Limits.MaxRequestLineSize = k.Limits.Http2.MaxRequestHeaderFieldSize = LineBytesMax;
            (k.Limits.MaxRequestHeadersTotalSize, k.Limits.MaxRequestHeaderCount) = (HeaderBytesMax, HeadersMax);
            k.Listen(address, l =>
            {
                l.Protocols = HttpProtocols.Http1AndHttp2;
                l.Use(next => Proxies.IsEmpty ? next : connection => AcceptProxyAsync(connection, next));
                _ = certificates is null ? (IConnectionBuilder)l.Use(next => connection => DetectHttp2Async(connection, next))
                    : Routed(l).UseHttps(
                        new TlsHandshakeCallbackOptions { HandshakeTimeout = ServerTlsRules.HandshakeMax, OnConnection = Greet });
            });
        });
        Clients?.Sockets.AddTo(builder.Services);
        WebApplication application = builder.Build();
        application.Run(context =>
        {
            context.Request.Scheme = certificates is null ? "http" : "https"; // in HTTP/2 the client would choose it
            if (!Proxies.IsEmpty)
            {
                Proxies.Apply(context);
            }

            return handle(context);
        });
        return application;
    }

    private async Task AcceptProxyAsync(ConnectionContext connection, ConnectionDelegate next)
    {
        bool isTrusted = Proxies.Contains((connection.RemoteEndPoint as IPEndPoint)?.Address);
        if (!isTrusted || await ProxyProtocol.AcceptAsync(connection, FirstBytesTimeout, time))
        {
            await next(connection);
        }
    }

    private ValueTask<SslServerAuthenticationOptions> Greet(TlsHandshakeCallbackContext hello)
    {
        string host = hello.ClientHelloInfo.ServerName ?? "";
        SslServerAuthenticationOptions handshake = new()
        {
            ServerCertificateContext = Router?.CertificateFor(address.Port, host) ?? certificates!.For(host),
        };
        ServerTlsRules.Usual.ApplyTo(handshake);
        return ValueTask.FromResult(handshake);
    }

    private ListenOptions Routed(ListenOptions port)
    {
        port.Use(next => Router is { } router ? connection => router.RouteAsync(connection, address.Port, next) : next);
        return port;
    }

    /// <summary>Lets gRPC clients use the plain port: a connection that begins with HTTP/2's preface is served as HTTP/2.</summary>
    private async Task DetectHttp2Async(ConnectionContext connection, ConnectionDelegate next)
    {
        const int PrefaceBytes = 4;
        PipeReader input = connection.Transport.Input;
        ReadResult first;
        using (CancellationTokenSource silent = new(FirstBytesTimeout, time))
        using (silent.Token.Register(input.CancelPendingRead))
        {
            first = await input.ReadAtLeastAsync(PrefaceBytes, CancellationToken.None);
        }

        if (first.Buffer.Length < PrefaceBytes)
        {
            return;
        }

        if (first.Buffer.Slice(0, PrefaceBytes).ToArray().AsSpan().SequenceEqual("PRI "u8))
        {
            connection.Features.Set<ITlsConnectionFeature>(PriorKnowledge.Instance);
            connection.Features.Set<ITlsApplicationProtocolFeature>(PriorKnowledge.Instance);
        }

        input.AdvanceTo(first.Buffer.Start);
        await next(connection);
    }

    /// <summary>Stands in for ALPN, the only way in which Kestrel chooses between HTTP/1 and HTTP/2 on one port.</summary>
    private sealed class PriorKnowledge : ITlsConnectionFeature, ITlsApplicationProtocolFeature
    {
        public static readonly PriorKnowledge Instance = new();

        public X509Certificate2? ClientCertificate { get; set; }

        public ReadOnlyMemory<byte> ApplicationProtocol => SslApplicationProtocol.Http2.Protocol;

        public Task<X509Certificate2?> GetClientCertificateAsync(CancellationToken cancellation) => Task.FromResult(ClientCertificate);
    }
}
