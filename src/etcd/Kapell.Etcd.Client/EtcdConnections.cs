using System.Collections.Concurrent;
using System.Net.Security;
using System.Security.Cryptography.X509Certificates;
using Grpc.Core;
using Grpc.Core.Interceptors;
using Grpc.Net.Client;
using Kapell.Base;
using Kapell.Etcd.Protocol;

namespace Kapell.Etcd.Client;

/// <summary>Holds one gRPC channel per endpoint, and tracks which endpoint is in use.</summary>
internal sealed class EtcdConnections : IDisposable
{
    private const int EndpointsMax = 32;

    private static readonly TimeSpan HangsAfter = TimeSpan.FromSeconds(1.5);
    private static readonly TimeSpan ProbeLimit = TimeSpan.FromSeconds(5);
    private readonly Lock _lock = new(); // guards writes to _all, _current and _disposed
    private readonly ClusterPin? _pin;
    private readonly ConcurrentDictionary<Connection, MemberWatchdog> _watchdogs = new(ReferenceEqualityComparer.Instance);
    private volatile Connection[] _all;
    private volatile Connection _current;
    private volatile bool _disposed;

    /// <param name="pin">The cluster id check, which applies to all endpoints but the first.</param>
    public EtcdConnections(EtcdClientOptions options, ClusterPin? pin = null)
    {
        ArgumentNullException.ThrowIfNull(options);
        if (options.Endpoints.Count == 0)
        {
            throw new ArgumentException("no etcd endpoint is given");
        }

        if (options.Password.Length > 0 && options.User.Length == 0)
        {
            throw new ArgumentException("the options have a Password without a User; set both");
        }

        _pin = pin;
        _all = [.. options.Endpoints.Select((e, i) => Connection.Open(e, options, i == 0 ? null : pin))];
        _current = _all[0];
    }

    public int Count => _all.Length;

    /// <summary>True if the client has further endpoints, or may discover some.</summary>
    public bool MayFailOver => Count > 1 || _pin is not null;

    public Connection Current => _current;

    /// <summary>The first of the given endpoints.</summary>
    public Connection Preferred => _all[0];

    /// <summary>Fails over to the next endpoint, unless another caller has already done so.</summary>
    public void LeaveFailed(Connection failed)
    {
        lock (_lock)
        {
            if (_current == failed)
            {
                _current = _all[(Array.IndexOf(_all, failed) + 1) % _all.Length];
            }
        }
    }

    public MemberWatchdog WatchdogOf(Connection connection, TimeProvider time) => _watchdogs.GetOrAdd(connection,
        static (member, state) => new MemberWatchdog(() => state.Owner.TryLeaveHungAsync(member, state.time), state.time),
        (Owner: this, time));

    public void Return()
    {
        lock (_lock)
        {
            _current = _all[0];
        }
    }

    /// <summary>
    /// Adds newly discovered endpoints. Those of removed members are kept: a call to one fails fast and moves on to the next.
    /// </summary>
    public void Learn(IEnumerable<string> endpoints, EtcdClientOptions options)
    {
        lock (_lock)
        {
            string[] fresh = [.. endpoints.Except(_all.Select(static c => c.Endpoint)).Take(EndpointsMax - _all.Length)];
            _all = fresh.Length == 0 || _disposed ? _all : [.. _all, .. fresh.Select(e => Connection.Open(e, options, _pin))];
        }
    }

    public void ThrowIfDisposed() => ObjectDisposedException.ThrowIf(_disposed, typeof(EtcdClient));

    public void Dispose()
    {
        lock (_lock)
        {
            _disposed = true;
        }

        foreach (Connection one in _all)
        {
            one.Channel.Dispose();
            (one.Shortcut as IDisposable)?.Dispose();
            _watchdogs.GetValueOrDefault(one)?.AbortAll();
        }
    }

    /// <returns>True if the member answers, and serves clients.</returns>
    private static async Task<bool> ProbeAsync(Connection member, TimeSpan limit)
    {
        try
        {
            StatusResponse status = await new Maintenance.MaintenanceClient(member.Channel)
                .StatusAsync(new StatusRequest(), CallDeadline.After(limit, CancellationToken.None)).ConfigureAwait(false);
            return !status.IsLearner;
        }
        catch (Exception e) when (e is RpcException or ObjectDisposedException)
        {
            // A store with users shows its status only to root.
            return e is RpcException { StatusCode: StatusCode.PermissionDenied };
        }
    }

    /// <summary>Fails over if a member ignores a probe that another one answers. A stall of this process delays both alike.</summary>
    private async Task<bool> TryLeaveHungAsync(Connection silent, TimeProvider time)
    {
        Task probe = ProbeAsync(silent, ProbeLimit);
        await probe.WaitAsync(HangsAfter, time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (probe.IsCompleted)
        {
            return false;
        }

        Dictionary<Connection, Task<bool>> others = _all.Where(c => c != silent).ToDictionary(c => c, c => ProbeAsync(c, HangsAfter));
        foreach ((Connection other, Task<bool> serves) in others)
        {
            if (await serves.ConfigureAwait(false) && !probe.IsCompleted)
            {
                lock (_lock)
                {
                    _current = _current == silent ? other : _current;
                }

                return true;
            }
        }

        return false;
    }

    internal sealed record Connection(string Endpoint, GrpcChannel Channel, KV.KVClient Kv, Watch.WatchClient Watch,
        Lease.LeaseClient Lease)
    {
        /// <summary>The login state of this connection, or null if the options name no user.</summary>
        public EtcdLogin? Login { get; private init; }

        public Interceptor? Shortcut { get; private init; }

        public static Connection Open(string endpoint, EtcdClientOptions options, ClusterPin? pin = null)
        {
            SocketsHttpHandler handler = new()
            {
                ConnectTimeout = options.DialTimeout,
                EnableMultipleHttp2Connections = true,
                KeepAlivePingDelay = options.SendsPings ? TimeSpan.FromSeconds(30) : Timeout.InfiniteTimeSpan,
                KeepAlivePingTimeout = TimeSpan.FromSeconds(10),
                PooledConnectionIdleTimeout = Timeout.InfiniteTimeSpan,
                InitialHttp2StreamWindowSize = 1 << 20,
                UseProxy = false,
                SslOptions = Tls(options),
            };
            PlainDialer.Use(handler);
            EtcdLogin? login = options.User.Length > 0 ? new EtcdLogin(options.User, options.Password) : null;
            bool isSecure = endpoint.StartsWith("https://", StringComparison.OrdinalIgnoreCase);
            Uri address = new(endpoint.Contains("://", StringComparison.Ordinal) ? endpoint : "http://" + endpoint);
            GrpcChannel channel = GrpcChannel.ForAddress(
                address,
                new GrpcChannelOptions
                {
                    HttpHandler = pin?.Around(handler) ?? handler,
                    DisposeHttpClient = true,
                    // Range responses can be very large; only the caller's limit bounds them.
                    MaxReceiveMessageSize = null,
                    MaxSendMessageSize = 64 << 20,
                    MaxRetryAttempts = null,
                    Credentials = login is null ? null
                        : ChannelCredentials.Create(isSecure ? ChannelCredentials.SecureSsl : ChannelCredentials.Insecure,
                            CallCredentials.FromInterceptor(login.AddTokenAsync)),
                    // etcd accepts passwords without TLS too; an http:// endpoint is the caller's choice.
                    UnsafeUseInsecureChannelCallCredentials = login is not null,
                });
            login?.Use(channel);
            Interceptor? shortcut = login is null && pin is null ? options.Shortcut?.Invoke(address, Tls(options)) : null;
            CallInvoker calls = shortcut is null ? channel.CreateCallInvoker() : channel.Intercept(shortcut);
            return new(endpoint, channel, new KV.KVClient(calls), new Watch.WatchClient(calls), new Lease.LeaseClient(channel))
            {
                Login = login, Shortcut = shortcut,
            };
        }

        private static SslClientAuthenticationOptions Tls(EtcdClientOptions options)
        {
            SslClientAuthenticationOptions ssl = new();
            if (options.CaFile.Length > 0)
            {
                TrustAnchors.FromPemFile(options.CaFile).Configure(ssl);
            }

            if (options.CertFile.Length > 0)
            {
                X509Certificate2 certificate = TlsCertificate.FromPemFile(options.CertFile, options.KeyFile);
                X509Certificate2Collection chain = [];
                chain.ImportFromPemFile(options.CertFile);
                ssl.ClientCertificateContext = SslStreamCertificateContext.Create(certificate, chain, offline: true);
            }

            return ssl;
        }
    }
}
