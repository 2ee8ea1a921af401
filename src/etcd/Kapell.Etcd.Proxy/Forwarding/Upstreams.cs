using System.Net.Security;
using System.Security.Cryptography;
using Grpc.Core;
using Grpc.Net.Client;
using Kapell.Base;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Rpc;
using Kapell.Transport.Tls;
using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Proxy.Forwarding;

/// <summary>The members behind a proxy. Calls go round-robin to the healthy ones; the list can follow the cluster's membership.</summary>
/// <remarks>etcd: client/v3/client.go (balancer, Sync)</remarks>
internal sealed class Upstreams : IAsyncDisposable
{
    private static readonly TimeSpan BadFor = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan SyncTimeout = TimeSpan.FromSeconds(5);

    // Rate limit for the log, because a member that serves some calls and refuses others flaps constantly.
    private static readonly TimeSpan SayPause = TimeSpan.FromSeconds(10);
    private readonly GrpcProxyOptions _options;
    private readonly TimeProvider _time;
    private readonly ILogger _logger;
    private readonly SocketsHttpHandler _handler;
    private readonly SocketsHttpHandler _pages;
    private readonly Lock _gate = new();
    private IReadOnlyList<Upstream> _all;
    private int _turn;

    /// <exception cref="FlagException">A certificate cannot be read, or has a common name.</exception>
    public Upstreams(GrpcProxyOptions options, IEnumerable<string> endpoints, TimeProvider time, ILogger logger)
    {
        (_options, _time, _logger) = (options, time, logger);
        _handler = HandlerOf(options.Upstream, refuseNames: true);
        _pages = HandlerOf(options.Upstream, refuseNames: true);
        _handler.KeepAlivePingDelay = options.KeepAliveTime > TimeSpan.Zero ? options.KeepAliveTime : Timeout.InfiniteTimeSpan;
        _handler.KeepAlivePingTimeout = options.KeepAliveTimeout > TimeSpan.Zero ? options.KeepAliveTimeout : Timeout.InfiniteTimeSpan;
        _handler.KeepAlivePingPolicy = options.PingsWhenIdle ? HttpKeepAlivePingPolicy.Always : HttpKeepAlivePingPolicy.WithActiveRequests;
        _all = [.. endpoints.Distinct().Select(Open)];
    }

    public IReadOnlyList<string> Endpoints => [.. _all.Select(static u => u.Address)];

    /// <summary>
    /// The handler for plain HTTP requests to members. It is separate because gRPC channels add endpoint state to their requests.
    /// </summary>
    public HttpMessageHandler Handler => _pages;

    /// <summary>Returns all members in round-robin order, with those that failed recently last.</summary>
    public IReadOnlyList<Upstream> InOrder()
    {
        lock (_gate)
        {
            int first = (int)((uint)_turn++ % (uint)Math.Max(1, _all.Count));
            long now = _time.GetTimestamp();
            return [.. Enumerable.Range(0, _all.Count).Select(i => _all[(first + i) % _all.Count]).OrderBy(u => u.BadUntil > now)];
        }
    }

    /// <summary>Marks a member as unavailable, so that others are preferred for a while.</summary>
    public void Suspect(Upstream upstream, string reason)
    {
        long now = _time.GetTimestamp();
        upstream.BadUntil = now + (long)(BadFor.TotalSeconds * _time.TimestampFrequency);
        if ((upstream.SaidAt is not { } said || _time.GetElapsedTime(said, now) > SayPause) && upstream.Becomes(isLost: true))
        {
            upstream.SaidAt = now;
            ProxyLog.EndpointLost(_logger, upstream.Address, reason);
        }
    }

    /// <summary>Records a response from the member, and logs its recovery.</summary>
    public void Heard(Upstream upstream)
    {
        if (upstream.Becomes(isLost: false))
        {
            ProxyLog.EndpointFound(_logger, upstream.Address);
        }
    }

    /// <summary>Keeps the list in step with the members' client addresses.</summary>
    public async Task FollowAsync(CancellationToken stopping)
    {
        try
        {
            while (_options.SyncInterval > TimeSpan.Zero)
            {
                await Task.Delay(_options.SyncInterval, _time, stopping);
                await SyncAsync(stopping);
            }
        }
        catch (OperationCanceledException)
        {
            // The proxy is shutting down.
        }
    }

    public ValueTask DisposeAsync()
    {
        foreach (Upstream upstream in _all)
        {
            upstream.Channel.Dispose();
        }

        _handler.Dispose();
        _pages.Dispose();
        return ValueTask.CompletedTask;
    }

    private async Task SyncAsync(CancellationToken stopping)
    {
        foreach (Upstream upstream in InOrder())
        {
            try
            {
                Cluster.ClusterClient client = new(upstream.Channel);
                MemberListResponse members = await client.MemberListAsync(
                    new MemberListRequest { Linearizable = true }, deadline: (_time.GetUtcNow() + SyncTimeout).UtcDateTime,
                    cancellationToken: stopping);
                Heard(upstream);
                Take([.. members.Members.Where(static m => m.Name.Length > 0 && !m.IsLearner).SelectMany(static m => m.ClientURLs)
                    .Distinct()]);
                return;
            }
            catch (RpcException e) when (!stopping.IsCancellationRequested)
            {
                Suspect(upstream, e.Status.Detail);
                ProxyLog.EndpointSyncFailed(_logger, upstream.Address, e.Status.Detail);
            }
        }
    }

    private void Take(IReadOnlyList<string> addresses)
    {
        if (addresses.Count == 0)
        {
            return;
        }

        Upstream[] gone;
        lock (_gate)
        {
            Dictionary<string, Upstream> known = _all.ToDictionary(static u => u.Address);
            string[] wanted = [.. addresses.Select(WithScheme).Where(IsAddress)];
            if (wanted.Length == 0)
            {
                return;
            }

            if (known.Keys.ToHashSet().SetEquals(wanted))
            {
                return;
            }

            gone = [.. _all.Where(u => !wanted.Contains(u.Address))];
            _all = [.. wanted.Distinct().Select(a => known.GetValueOrDefault(a) ?? Open(a))];
        }

        ProxyLog.EndpointsSynced(_logger, string.Join(", ", Endpoints));
        foreach (Upstream upstream in gone)
        {
            // Disposing aborts the channel's calls; clients retry them as they do for an unavailable member.
            upstream.Channel.Dispose();
        }
    }

    private string WithScheme(string endpoint) =>
        endpoint.Contains("://", StringComparison.Ordinal) ? endpoint : (_options.Upstream.Wanted ? "https://" : "http://") + endpoint;

    // Skips client URLs that are reachable only on the member's own machine (unix://).
    private static bool IsAddress(string address) =>
        Uri.TryCreate(address, UriKind.Absolute, out Uri? uri) && uri.Scheme is "http" or "https";

    private Upstream Open(string endpoint)
    {
        string address = WithScheme(endpoint);
        if (!IsAddress(address))
        {
            throw new FlagException($"\"{endpoint}\" is not a valid endpoint");
        }

        Uri uri = new(address);

        // The member enforces the request size limit; these limits only protect the proxy's memory.
        return new Upstream(address, GrpcChannel.ForAddress(uri, new GrpcChannelOptions
        {
            HttpHandler = _handler,
            DisposeHttpClient = false,
            MaxReceiveMessageSize = _options.ReceiveBytesMax,
            MaxSendMessageSize = _options.SendBytesMax + EtcdLimits.FrameBytes,
            Credentials = uri.Scheme == "https" ? ChannelCredentials.SecureSsl : ChannelCredentials.Insecure,
        }));
    }

    /// <summary>Creates the HTTP handler for connections to members.</summary>
    /// <param name="tls">The certificate, key and CA files.</param>
    /// <param name="refuseNames">True to refuse a client certificate with a common name.</param>
    /// <exception cref="FlagException">A certificate cannot be read, or has a common name.</exception>
    internal static SocketsHttpHandler HandlerOf(UpstreamTls tls, bool refuseNames)
    {
        SocketsHttpHandler handler = new() { UseProxy = false, EnableMultipleHttp2Connections = true,
            ConnectTimeout = TimeSpan.FromSeconds(5) };
        PlainDialer.Use(handler);
        if (tls.CertFile.Length > 0 != (tls.KeyFile.Length > 0))
        {
            throw new FlagException($"KeyFile and CertFile must both be present[key: {tls.KeyFile}, cert: {tls.CertFile}]");
        }

        try
        {
            if (tls.CertFile.Length > 0)
            {
                SslStreamCertificateContext own = CertificateFile.Load(tls.CertFile, tls.KeyFile);

                // With a common name, every client of the proxy would act as that user. etcd refuses it too.
                if (refuseNames && CertificateSubject.Of(own.TargetCertificate).CommonName is { Length: > 0 } name)
                {
                    throw new FlagException($"cert has non empty Common Name ({name}): {tls.CertFile}");
                }

                handler.SslOptions.ClientCertificateContext = own;
            }

            if (tls.CaFile.Length > 0)
            {
                TrustAnchors.FromPemFile(tls.CaFile).Configure(handler.SslOptions);
            }
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or CryptographicException)
        {
            throw new FlagException($"cannot read the certificates for the members: {e.Message}");
        }

        if (tls.SkipVerify)
        {
            handler.SslOptions.RemoteCertificateValidationCallback = static (_, _, _,
                errors) => errors is SslPolicyErrors.None or not SslPolicyErrors.RemoteCertificateNotAvailable;
        }

        return handler;
    }
}

/// <summary>One member behind the proxy, with its channel and health state.</summary>
internal sealed class Upstream(string address, GrpcChannel channel)
{
    private long _badUntil;
    private int _isLost; // 1 if the member was last logged as unavailable.

    /// <summary>The member's client URL.</summary>
    public string Address => address;

    public GrpcChannel Channel => channel;

    /// <summary>The timestamp until which other members are preferred.</summary>
    public long BadUntil
    {
        get => Interlocked.Read(ref _badUntil);
        set => Interlocked.Exchange(ref _badUntil, value);
    }

    /// <summary>The timestamp at which the member was last logged as unavailable; null if never.</summary>
    public long? SaidAt { get; set; }

    /// <summary>Sets the logged health state; returns false if it is unchanged.</summary>
    public bool Becomes(bool isLost)
    {
        int state = isLost ? 1 : 0;
        return Volatile.Read(ref _isLost) != state && Interlocked.Exchange(ref _isLost, state) != state;
    }
}
