using System.Buffers;
using System.IO.Pipelines;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Certificates;
using Kapell.Traffic.Gateways;
using Kapell.Transport.Polling;
using Kapell.Transport.Traffic;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Core.Features;
using Microsoft.AspNetCore.Server.Kestrel.Https;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace Kapell.Traffic.Ingress;

/// <summary>A port of the ingress, which is open only while there is a route. Not thread-safe.</summary>
/// <param name="certificates">Null for plain HTTP.</param>
internal sealed class IngressPort(IPEndPoint address, IngressCertificates? certificates, RequestDelegate handle, TimeProvider time)
    : IAsyncDisposable
{
    public const int HeadersMax = 500;
    public const int HeaderBytesMax = 128 << 10, LineBytesMax = 64 << 10;

    /// <summary>The memory of a connection with one read buffer, and what TLS and HTTP/2 add.</summary>
    private const int ConnectionBytes = 32 << 10, TlsBytes = 64 << 10, Http2Bytes = 48 << 10;

    /// <summary>Enough for a small response. A larger one waits for the kernel, and is charged meanwhile.</summary>
    private const int UnsentBytesMax = 4096;

    private static readonly TimeSpan DrainTimeout = TimeSpan.FromSeconds(2), FirstBytesTimeout = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan LastRequestsFor = TimeSpan.FromSeconds(10), LastBytesTimeout = TimeSpan.FromMinutes(5);
    private WebApplication? _open;
    private CancellationTokenSource _closing = new();

    public IPEndPoint Address => address;

    /// <summary>Adds the Gateways' certificates and TLS passthrough to a port for TLS.</summary>
    public TlsRouter? Router { get; init; }

    /// <summary>The clients whose threads also serve this port.</summary>
    public BackendClients? Clients { get; init; }

    public TrustedProxies Proxies { get; set; } = new([]);

    /// <summary>True if each connection comes from a relay, which names the visitor by the PROXY protocol and reads no header.</summary>
    public bool IsBehindRelay { get; init; }

    public TrafficBudget Budget { get; init; } = new(long.MaxValue, long.MaxValue);

    public Func<IPEndPoint, Socket> Bind { get; init; } = BoundSocket.Create;

    public bool IsTls => certificates is not null;

    public bool IsOpen => _open is not null;

    /// <summary>The bytes that an HTTP/2 client may upload ahead of the backends. The largest value is Kestrel's default.</summary>
    private int WindowBytes => (int)Math.Clamp(Budget.BytesMax / 512, 256 << 10, 1 << 20);

    /// <summary>The port's number, which the system chooses if the address has none.</summary>
    public int Number => _open is null ? address.Port : new Uri(_open.Urls.First()).Port;

    /// <returns>Null if the port is open; else the reason and the next step.</returns>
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
            Exception cause = e.GetBaseException();
            bool isForeign = cause is SocketException { SocketErrorCode: SocketError.AddressNotAvailable };
            return $"{cause.Message}; {(isForeign ? "choose an address of this machine" : "stop the program that has this port")}";
        }
    }

    /// <summary>Closes the port. It can be opened again.</summary>
    public async ValueTask DisposeAsync()
    {
        using CancellationTokenSource drained = new(DrainTimeout, time);
        await CloseAsync(drained.Token);
    }

    /// <inheritdoc cref="IDataPlane.DrainAsync"/>
    public async Task DrainAsync(CancellationToken cut)
    {
        // Closing an idle connection would race with its next request. So at first each response ends its own connection.
        await _closing.CancelAsync();
        await time.DelayAsync(LastRequestsFor, cut).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await CloseAsync(cut);
    }

    private async Task CloseAsync(CancellationToken cut)
    {
        if (Interlocked.Exchange(ref _open, null) is { } application)
        {
            await _closing.CancelAsync();
            await application.StopAsync(cut);
            await application.DisposeAsync();
        }
    }

    private WebApplication Build()
    {
        _closing = new CancellationTokenSource();
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.Logging.ClearProviders();
        builder.Services.Configure<HostOptions>(static host => host.ShutdownTimeout = Timeout.InfiniteTimeSpan);
        builder.Services.Configure<SocketTransportOptions>(sockets => sockets.CreateBoundListenSocket = at => Bind((IPEndPoint)at));
        builder.WebHost.UseKestrelCore().UseKestrelHttpsConfiguration().ConfigureKestrel(k =>
        {
            (k.AddServerHeader, k.AllowAlternateSchemes) = (false, true);
            k.RequestHeaderEncodingSelector = ConnectionHeader.EncodingOf;
            k.ResponseHeaderEncodingSelector = static _ => Encoding.Latin1; // keeps every byte
            k.Limits.MaxRequestBodySize = null; // an annotation or the backend sets the limit
            k.Limits.MinRequestBodyDataRate = k.Limits.MinResponseDataRate = null;
            k.Limits.MaxRequestLineSize = k.Limits.Http2.MaxRequestHeaderFieldSize = LineBytesMax;
            (k.Limits.MaxRequestHeadersTotalSize, k.Limits.MaxRequestHeaderCount) = (HeaderBytesMax, HeadersMax);
            (k.Limits.Http2.InitialConnectionWindowSize, k.Limits.Http2.InitialStreamWindowSize) = (WindowBytes, WindowBytes / 4 * 3);
            k.Listen(address, l =>
            {
                l.Protocols = HttpProtocols.Http1AndHttp2;
                l.Use(next => connection => AdmitAsync(connection, next));
                _ = certificates is null ? (IConnectionBuilder)l.Use(next => connection => DetectHttp2Async(connection, next))
                    : Routed(l).UseHttps(
                        new TlsHandshakeCallbackOptions { HandshakeTimeout = ServerTlsRules.HandshakeMax, OnConnection = GreetAsync });
                l.Use(next => connection => MeterAsync(connection, next));
            });
        });
        Clients?.Sockets.AddTo(builder.Services, _closing.Token);
        WebApplication application = builder.Build();
        application.Run(HandleAsync);
        return application;
    }

    private async Task HandleAsync(HttpContext context)
    {
        context.Request.Scheme = certificates is null ? "http" : "https"; // in HTTP/2 the client would choose it
        if (!Proxies.IsEmpty)
        {
            Proxies.Apply(context);
        }

        if (_closing.IsCancellationRequested)
        {
            context.Connection.RequestClose();
        }

        ConnectionMeter meter = context.Features.GetRequiredFeature<ConnectionMeter>();
        try
        {
            if (!meter.TryBeginRequest(context.Request))
            {
                (context.Response.StatusCode, context.Response.Headers.RetryAfter) = (StatusCodes.Status503ServiceUnavailable, "1");
                return;
            }

            await handle(context);
        }
        finally
        {
            meter.EndRequest();
        }
    }

    private async Task AdmitAsync(ConnectionContext connection, ConnectionDelegate next)
    {
        bool isProxied = IsBehindRelay || Proxies.Contains((connection.RemoteEndPoint as IPEndPoint)?.Address);
        if (IsBehindRelay)
        {
            connection.RemoteEndPoint = null; // An unknown visitor must not pass an address list as the relay.
        }

        if (isProxied && !await ProxyProtocol.AcceptAsync(connection, FirstBytesTimeout, time))
        {
            return;
        }

        // A trusted proxy carries many visitors, so each of its connections counts as a client. Its requests are charged to the visitors.
        IPEndPoint? remote = connection.RemoteEndPoint as IPEndPoint;
        IPAddress? client =
            remote is not null && Proxies.Contains(remote.Address) ? new IPAddress((long)remote.Port << 16) : remote?.Address;
        Action evict = Platform.IsLinux && connection is PolledConnection polled ? polled.Close : connection.Abort;
        using TrafficBudget.Lease? lease = Budget.TryConnect(client, ConnectionBytes + (IsTls ? TlsBytes : 0), evict,
            connection.Features.Get<IConnectionSocketFeature>()?.Socket);
        if (lease is null)
        {
            connection.Abort();
            return;
        }

        if (Platform.IsLinux && connection.Features.Get<PolledWriter>() is { } writer)
        {
            writer.UnsentBytesMax = UnsentBytesMax;
        }

        connection.Features.Set(lease);
        await next(connection);

        // The socket stays open while a client does not take the last bytes.
        if (Platform.IsLinux && connection.Features.Get<PolledWriter>()?.SendAllAsync() is { IsCompleted: false } sending)
        {
            await sending.WaitAsync(LastBytesTimeout, time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (!sending.IsCompleted)
            {
                connection.Abort();
            }
        }
    }

    private async Task MeterAsync(ConnectionContext connection, ConnectionDelegate next)
    {
        TrafficBudget.Lease lease = connection.Features.GetRequiredFeature<TrafficBudget.Lease>();
        bool isHttp2 = connection.Features.Get<ITlsApplicationProtocolFeature>()?.ApplicationProtocol.Span.SequenceEqual("h2"u8) == true;
        if (isHttp2 && !lease.TryGrow(Http2Bytes))
        {
            lease.NoteRefusal();
            return;
        }

        using ConnectionMeter meter = new(connection, lease, isHttp2 ? new Http2Usage(WindowBytes, time) : null, time);
        connection.Transport = meter;
        connection.Features.Set(meter);
        await next(connection);
    }

    private async ValueTask<SslServerAuthenticationOptions> GreetAsync(TlsHandshakeCallbackContext hello)
    {
        string host = hello.ClientHelloInfo.ServerName ?? "";
        SecretCertificate certificate = Router?.CertificateFor(address.Port, host) ?? certificates!.For(host);
        SslServerAuthenticationOptions handshake = new() { ServerCertificateContext = await certificates!.LoadAsync(certificate) };
        ServerTlsRules.Usual.ApplyTo(handshake);
        return handshake;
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
