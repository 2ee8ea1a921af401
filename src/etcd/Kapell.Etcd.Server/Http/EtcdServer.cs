using System.Net.Sockets;
using System.Text.Json;
using Google.Protobuf.Reflection;
using Grpc.Core;
using Kapell.Base;
using Kapell.Etcd.Files.Backups;
using Kapell.Etcd.Files.Snapshots;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Rpc;
using Kapell.Etcd.Rpc.Calls;
using Kapell.Etcd.Rpc.Ports;
using Kapell.Etcd.Rpc.Tracing;
using Kapell.Etcd.Server.Authentication;
using Kapell.Etcd.Server.Comparison;
using Kapell.Etcd.Server.Concurrency;
using Kapell.Etcd.Server.Flags;
using Kapell.Etcd.Server.Gateway;
using Kapell.Etcd.Server.Hosting;
using Kapell.Etcd.Server.Logging;
using Kapell.Etcd.Server.Metrics;
using Kapell.Etcd.Server.Peers;
using Kapell.Etcd.Server.Services;
using Kapell.Transport.Sockets;
using Kapell.Transport.Tls;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Server.Http;

/// <summary>The client-facing server: gRPC and plain HTTP on each client address, with or without TLS.</summary>
internal sealed class EtcdServer : IAsyncDisposable
{
    // On shutdown, running calls get one request timeout to finish.
    // etcd: server/embed/etcd.go Close
    private static readonly TimeSpan StopPatience = TimeSpan.FromMilliseconds(ReplicaTurns.RequestMilliseconds);

    private readonly WebApplication _app;
    private readonly CallGate _gate;
    private readonly CallTraces? _traces;
    private readonly TimeProvider _time;

    private EtcdServer(WebApplication app, CallGate gate, CallTraces? traces, TimeProvider time) =>
        (_app, _gate, _traces, _time) = (app, gate, traces, time);

    /// <param name="opened">Completes when API calls may be served; health and metrics are served earlier.</param>
    /// <exception cref="IOException">A port is taken, or an address cannot be listened on.</exception>
    public static async Task<EtcdServer> StartAsync(EtcdPeers? etcd,
        EtcdOptions options, ReplicaHost host, PeerMetrics peers, BackupKeeper? backups, SnapshotFiles snapshots, LeaderCalls leader,
        MembershipRules rules, ComparisonState comparison, ValueRepair repair, FileScrubber files, Prng prng, ILoggerFactory logs,
        Task opened, CancellationToken cancellation)
    {
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.Services.AddSingleton<ILoggerFactory>(new FrameworkLogs(logs));
        builder.Services.AddSingleton(typeof(ILogger<>), typeof(Logger<>));
        builder.Services.AddSingleton(host.Client);
        builder.Services.AddSingleton(host.Shared);
        builder.Services.AddSingleton(host.Hashes);
        builder.Services.AddSingleton(host.Times);
        builder.Services.AddSingleton(options.Limits);
        builder.Services.AddSingleton(snapshots);
        builder.Services.AddSingleton(leader);
        builder.Services.AddSingleton(rules);
        builder.Services.AddSingleton(comparison);
        builder.Services.AddSingleton(repair);
        builder.Services.AddSingleton(files);
        builder.Services.AddSingleton(new LeaseIds(prng));
        CallCounter calls = new(options.MeasuresCalls);
        WatchCounts watches = new();
        builder.Services.AddSingleton(calls);
        builder.Services.AddSingleton(watches);
        Authenticator authenticator = new(host.Client, host.Shared, options.Auth);
        builder.Services.AddSingleton(authenticator);
        builder.Services.AddSingleton(ProposerOf(options, host, etcd, authenticator, logs));
        builder.Services.AddSingleton(new ColdReader(host.Shared, options.Memory, repair));
        builder.Services.AddSingleton<RangeReader>();
        builder.Services.AddSingleton<KvService>();
        builder.Services.AddSingleton<WatchService>();
        builder.Services.AddSingleton<LeaseService>();
        builder.Services.AddSingleton<ClusterService>();
        builder.Services.AddSingleton<MaintenanceService>();
        builder.Services.AddSingleton<AuthService>();
        builder.Services.AddSingleton<Candidacy>();
        builder.Services.AddSingleton<LockService>();
        builder.Services.AddSingleton<ElectionService>();
        builder.Services.AddRouting();
        TlsSettings? tls = TlsSettings.Load(options.Tls);
        if (tls is not null)
        {
            tls.Refused = (subject, reason) => ServerLog.CertificateRefused(logs.CreateLogger("etcd"), subject, reason);
            tls.Unreadable = (file, reason) => ServerLog.CertificateUnreadable(logs.CreateLogger("etcd"), file, reason);
        }

        builder.WebHost.UseKestrelCore();
        TcpKeepAlive.AddTo(builder.Services);

        // Inline scheduling reads, handles and answers on one thread, because a thread switch costs more than the work. Not waiting for
        // data before allocating saves a system call per request; each connection holds a block instead, of which only the touched pages
        // are resident.
        builder.WebHost.UseSockets(sockets =>
        {
            (sockets.UnsafePreferInlineScheduling, sockets.WaitForDataBeforeAllocatingBuffer) = (true, false);
            ReusedPort.Allow(sockets, options.ReusesPorts);
        });
        SocketBlocks.Use(builder.Services);
        Http2Port calling = new(host.Shared.Time, options.ConcurrentStreamsMax, options.KeepAlive) { Opened = opened };
        Http2Port plain = new(host.Shared.Time, options.ConcurrentStreamsMax, options.KeepAlive);
        PortSet ports = PortsOf(options, tls, logs.CreateLogger("etcd"));
        if (Platform.IsLinux)
        {
            LoopTransport.Use(builder.Services, host.Shared.Time, ports.IsPlain);
        }

        builder.WebHost.ConfigureKestrel(
            kestrel => Configure(kestrel, ports, host.Shared.Time, duty => duty is PortDuty.All or PortDuty.Calls ? calling : plain));
        WebApplication app = builder.Build();
        AccessControl access = new(options.Cors, options.HostWhitelist, authenticator);
        app.Use(static next => context => PortGuard.ServeAsync(context, next));
        app.Use(next => context => access.ServeAsync(context, next));
        app.UseRouting();
        new HealthEndpoints(host.Client, host.Shared, files,
            new ServerMetrics(host, options, calls, watches, comparison, leader, peers, backups)).Map(app);
        if (host.Recorder is { } recorder)
        {
            app.MapGet("/debug/raft", async context =>
            {
                context.Response.ContentType = "application/json";
                await using Utf8JsonWriter json = new(context.Response.BodyWriter);
                recorder.WriteTo(json);
            });
        }

        if (options.StepsRaft)
        {
            new StepEndpoints(host).Map(app);
        }

        if (options.EnableGateway)
        {
            GatewayBinder routes = new(ApiFiles.SelectMany(static f => f.Services));
            BindApi(routes, app.Services);
            Gateway.Gateway gateway = new(routes, options.Limits, options.ConcurrentStreamsMax, host.Shared.Time, opened,
                app.Lifetime.ApplicationStopping);
            app.UseWebSockets(WebSocketsOf(options));
            app.Map("/v3/{**path}", gateway.ServeAsync);
            app.Map("/v3beta/{**path}", gateway.ServeAsync);
        }

        app.UseEndpoints(static _ => { });
        app.Run(HealthEndpoints.NotFoundAsync);
        RequestDelegate web = ((IApplicationBuilder)app).Build();
        CallTraces? traces = options.Tracing is { } tracing ? new CallTraces(tracing) : null;
        CallGate gate = new(host.Shared, TimeSpan.FromMilliseconds(options.ElectionMilliseconds))
        {
            LearnerWatches = options.Embedding is not null,
        };
        GrpcServer Serve(GrpcBinder binder) =>
            new(binder, options.Limits.RequestBytesMax + EtcdLimits.FrameBytes, web, app.Services, logs.CreateLogger("etcd")) { Gate = gate,
                SlowAfter = options.SlowCallAfter, Traces = traces };
        calling.Server = Serve(Bind(app.Services, calls));
        plain.Server = Serve(new GrpcBinder(new CallCounter(measures: false)));
        try
        {
            await app.StartAsync(cancellation);
        }
        catch (IOException e) when (e.InnerException is AddressInUseException)
        {
            await app.DisposeAsync();
            traces?.Dispose();
            throw new IOException(
                $"listen tcp {ports}: bind: address already in use; stop what listens there or choose "
                + "another --listen-client-urls", e);
        }
        catch (SocketException e)
        {
            await app.DisposeAsync();
            traces?.Dispose();
            throw new IOException($"cannot listen on {string.Join(", ", options.ListenClientUrls)}: {e.Message}", e);
        }

        gate.Start();
        return new EtcdServer(app, gate, traces, host.Shared.Time);
    }

    /// <summary>Stops gracefully: running calls get one request timeout to finish, and endless streams end with "server stopped".</summary>
    public async ValueTask DisposeAsync()
    {
        using CancellationTokenSource late = new(StopPatience, _time);
        await _app.StopAsync(late.Token);
        await _app.DisposeAsync();
        await _gate.DisposeAsync();
        _traces?.Dispose();
    }

    private static Proposer ProposerOf(
        EtcdOptions options, ReplicaHost host, EtcdPeers? etcd, Authenticator authenticator, ILoggerFactory logs)
    {
        // An embedding program decides itself which writes a full disk refuses.
        DiskReserve? reserve = options.Embedding is null ? host.Reserve : null;
        ILogger<Proposer> logger = logs.CreateLogger<Proposer>();
        return new Proposer(host.Client, host.Shared, options.Limits, authenticator, logger, reserve)
        {
            Memory = options.GuardsMemory ? new MemoryGuard(options.Memory, host.Shared.Time, logger) : null,
            FollowsEtcd = etcd is null ? null : () => etcd.MayLead(host.Shared.Replica.Raft.Leader),
        };
    }

    // CORS does not cover WebSockets, and browsers send cookies with them, so refuse origins that --cors does not allow.
    private static WebSocketOptions WebSocketsOf(EtcdOptions options)
    {
        WebSocketOptions sockets = new();
        foreach (string origin in options.Cors)
        {
            sockets.AllowedOrigins.Add(origin);
        }

        return sockets;
    }

    private static GrpcBinder Bind(IServiceProvider services, CallCounter calls)
    {
        GrpcBinder binder = new(calls);
        BindApi(binder, services);
        Protocol.GrpcHealth.Health.BindService(binder, new GrpcHealthService());
        GrpcReflectionService reflection = new(
            [.. ApiFiles, Protocol.GrpcHealth.HealthReflection.Descriptor, Protocol.GrpcReflection.ReflectionReflection.Descriptor]);
        Protocol.GrpcReflection.ServerReflection.BindService(binder, reflection);
        GrpcReflectionService.BindAlpha(binder, reflection);
        return binder;
    }

    /// <summary>The .proto file descriptors of the API that both gRPC and the JSON gateway serve.</summary>
    internal static FileDescriptor[] ApiFiles =>
    [
        Protocol.KvReflection.Descriptor, Protocol.WatchReflection.Descriptor, Protocol.LeaseReflection.Descriptor,
        Protocol.ClusterReflection.Descriptor,
        Protocol.MaintenanceReflection.Descriptor, Protocol.AuthReflection.Descriptor, Protocol.Locks.V3LockReflection.Descriptor,
        Protocol.Elections.V3ElectionReflection.Descriptor,
    ];

    private static void BindApi(ServiceBinderBase binder, IServiceProvider services)
    {
        KvBinding.Bind(binder, services.GetRequiredService<KvService>());
        WatchBinding.Bind(binder, services.GetRequiredService<WatchService>());
        Protocol.Lease.BindService(binder, services.GetRequiredService<LeaseService>());
        Protocol.Cluster.BindService(binder, services.GetRequiredService<ClusterService>());
        Protocol.Maintenance.BindService(binder, services.GetRequiredService<MaintenanceService>());
        Protocol.Auth.BindService(binder, services.GetRequiredService<AuthService>());
        Protocol.Locks.Lock.BindService(binder, services.GetRequiredService<LockService>());
        Protocol.Elections.Election.BindService(binder, services.GetRequiredService<ElectionService>());
    }

    private static PortSet PortsOf(EtcdOptions options, TlsSettings? tls, ILogger logger)
    {
        PortSet ports = new("client", tls, logger);
        ports.Add(options.ListenClientUrls, options.ListenClientHttpUrls.Count > 0 ? PortDuty.Calls : PortDuty.All);
        ports.Add(options.ListenClientHttpUrls, PortDuty.Web);
        ports.Add(options.ListenMetricsUrls, PortDuty.Metrics);
        return ports;
    }

    private static void Configure(KestrelServerOptions kestrel, PortSet ports, TimeProvider time, Func<PortDuty, Http2Port> http2)
    {
        kestrel.AddServerHeader = false;
        kestrel.Limits.MaxRequestBodySize = null;
        kestrel.Limits.MinRequestBodyDataRate = null;
        kestrel.Limits.MinResponseDataRate = null;
        ports.Listen(kestrel, time, (listen, duty) =>
        {
            listen.Protocols = HttpProtocols.Http1AndHttp2;
            listen.Use(next => connection => http2(duty).RunAsync(next, connection));
        });
    }
}
