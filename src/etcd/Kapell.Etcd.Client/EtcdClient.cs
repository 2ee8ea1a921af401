using Google.Protobuf;
using Grpc.Core;
using Kapell.Etcd.Protocol;

namespace Kapell.Etcd.Client;

/// <summary>
/// A client of any etcd v3 store over gRPC. Safe for concurrent use: share one in a process. Reads are retried on other endpoints, writes
/// only if they cannot have been sent.
/// </summary>
public sealed class EtcdClient : IEtcdClient, IEtcdCoordinator, IDisposable
{
    private const int RetryPauseMaxMilliseconds = 250;
    private readonly EtcdConnections _connections;
    private readonly EtcdClientOptions _options;
    private readonly TimeProvider _time;
    private readonly MemberFollower? _follower;

    /// <summary>
    /// Creates a client, which connects at its first call. <paramref name="time"/> runs timeouts and keep-alives: pass
    /// <c>TimeProvider.System</c> outside of tests.
    /// </summary>
    public EtcdClient(EtcdClientOptions options, TimeProvider time)
    {
        ArgumentNullException.ThrowIfNull(options);
        ArgumentNullException.ThrowIfNull(time);
        _options = options;
        _time = time;
        ClusterPin? pin = options.FollowMembers ? new ClusterPin() : null;
        _connections = new EtcdConnections(options, pin);
        _follower = pin is null ? null : new MemberFollower(_connections, pin, options, time);
    }

    internal TimeProvider Time => _time;

    /// <summary>The connection in use, for calls that this class lacks.</summary>
    internal EtcdConnections.Connection Connection => _connections.Current;

    /// <inheritdoc/>
    public async Task<EtcdRangeResult> RangeAsync(EtcdRange range, CancellationToken cancel)
    {
        ArgumentNullException.ThrowIfNull(range);
        RangeRequest request = ToWire(range);
        RangeResponse response = await CallAsync((request, range.PageBytes),
            static (c, r, o) => c.Kv.RangeAsync(r.request, r.PageBytes is { } bytes ? o.WithHeaders(ReplyLimit(bytes)) : o),
            idempotent: true, cancel)
            .ConfigureAwait(false);
        return FromWire(response, response.Header.Revision);
    }

    /// <inheritdoc/>
    public async Task<EtcdTxnResult> TxnAsync(EtcdTxn txn, CancellationToken cancel)
    {
        ArgumentNullException.ThrowIfNull(txn);
        TxnRequest request = new();
        bool writes = false;
        foreach (EtcdCompare compare in txn.Compare)
        {
            request.Compare.Add(ToWire(compare));
        }

        foreach (EtcdOp op in txn.Success)
        {
            writes |= op is not EtcdGet;
            request.Success.Add(ToWire(op));
        }

        foreach (EtcdOp op in txn.Failure)
        {
            writes |= op is not EtcdGet;
            request.Failure.Add(ToWire(op));
        }

        TxnResponse response = await CallAsync(request, static (c, r, o) => c.Kv.TxnAsync(r, o), idempotent: !writes, cancel)
            .ConfigureAwait(false);
        List<EtcdRangeResult> reads = [];
        long deleted = 0;
        foreach (ResponseOp op in response.Responses)
        {
            deleted += op.ResponseDeleteRange?.Deleted ?? 0;
            if (op.ResponseRange is { } range)
            {
                reads.Add(FromWire(range, response.Header.Revision));
            }
        }

        return new EtcdTxnResult(response.Succeeded, response.Header.Revision, reads) { Deleted = deleted };
    }

    /// <inheritdoc/>
    public Task CompactAsync(long revision, CancellationToken cancel) =>
        CallAsync(new CompactionRequest { Revision = revision }, static (c, r, o) => c.Kv.CompactAsync(r, o), idempotent: false, cancel);

    /// <inheritdoc/>
    public async Task<bool> HasOrderedProgressAsync(CancellationToken cancellation)
    {
        StatusResponse status = await CallAsync(new StatusRequest(),
            static (c, r, o) => new Maintenance.MaintenanceClient(c.Channel).StatusAsync(r, o), idempotent: true, cancellation)
            .ConfigureAwait(false);
        return Version.TryParse(status.Version.Split('-')[0], out Version? version)
            && (version >= new Version(3, 5, 13) || (version.Minor == 4 && version >= new Version(3, 4, 31)));
    }

    /// <inheritdoc/>
    public async Task<long> LeaseGrantAsync(long seconds, CancellationToken cancel)
    {
        // A repeated grant leaves at most an empty lease behind, which expires. etcd's client repeats it too.
        LeaseGrantResponse response = await CallAsync(
            new LeaseGrantRequest { TTL = seconds }, static (c, r, o) => c.Lease.LeaseGrantAsync(r, o), idempotent: true, cancel)
            .ConfigureAwait(false);
        return response.Error.Length > 0 ? throw new EtcdException(EtcdErrorKind.Other, response.Error) : response.ID;
    }

    /// <inheritdoc/>
    public Task LeaseRevokeAsync(long lease, CancellationToken cancel) =>
        CallAsync(new LeaseRevokeRequest { ID = lease }, static (c, r, o) => c.Lease.LeaseRevokeAsync(r, o), idempotent: true, cancel);

    /// <inheritdoc/>
    public Task<long> LeaseKeepAliveAsync(long lease, CancellationToken cancel) => KeepAliveAsync(lease, _options.CallTimeout, cancel);

    /// <inheritdoc/>
    public IEtcdWatch Watch(ReadOnlyMemory<byte> prefix, long startRevision, bool progressNotify) =>
        new EtcdWatch(_connections, prefix, startRevision, progressNotify, _time);

    /// <inheritdoc/>
    public async Task<IEtcdLock?> TryAcquireLockAsync(string name, TimeSpan wait, TimeSpan timeToLive,
        CancellationToken cancellation = default) => await EtcdLock.TryAcquireAsync(this, name, wait, timeToLive, cancellation)
            .ConfigureAwait(false);

    /// <inheritdoc/>
    public async Task<IEtcdLock> AcquireLockAsync(string name, CancellationToken cancellation = default) =>
        await EtcdLock.AcquireAsync(this, name, cancellation).ConfigureAwait(false);

    /// <inheritdoc/>
    public async Task<IEtcdCache> StartCacheAsync(string prefix, CancellationToken cancellation = default) =>
        await EtcdCache.StartAsync(this, prefix, cancellation).ConfigureAwait(false);

    /// <inheritdoc/>
    public IEtcdElection Election(string name) => new EtcdElection(this, name);

    /// <summary>Closes the connections. Dispose locks, sessions and caches first: they cannot reach the store afterwards.</summary>
    public void Dispose()
    {
        _follower?.Stop();
        _connections.Dispose();
    }

    /// <inheritdoc cref="Dispose"/>
    public async ValueTask DisposeAsync()
    {
        Dispose();
        await (_follower?.Completion ?? Task.CompletedTask).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    /// <summary>Opens a watch that fails with its connection, for a reader that lists again instead of resuming.</summary>
    internal EtcdWatch WatchOnce(ReadOnlyMemory<byte> prefix, long startRevision) =>
        new(_connections, prefix, startRevision, progressNotify: true, _time) { Resumes = false };

    /// <summary>The header by which a Kapell member shortens a page, or refuses a read-only transaction with a larger reply.</summary>
    internal static Metadata ReplyLimit(long bytes) => new() { { "kapell-reply-bytes", $"{bytes}" } };

    internal static EtcdEntry FromWire(KeyValue kv) =>
        new(kv.Key.Memory, kv.Value.Memory, kv.CreateRevision, kv.ModRevision, kv.Version, kv.Lease);

    internal static ByteString ToWire(ReadOnlyMemory<byte> bytes) => UnsafeByteOperations.UnsafeWrap(bytes);

    /// <param name="patience">The timeout after which the member is treated as failed, and the next call goes to another member.</param>
    internal async Task<long> KeepAliveAsync(long lease, TimeSpan patience, CancellationToken cancellation)
    {
        long left = await RetryAsync(lease, KeepAliveOnceAsync, idempotent: true, patience, cancellation).ConfigureAwait(false);

        // The store reports an expired or revoked lease as a TTL of zero.
        return left > 0 ? left : throw new EtcdException(EtcdErrorKind.LeaseNotFound, "etcdserver: requested lease not found");
    }

    private static async Task<long> KeepAliveOnceAsync(EtcdConnections.Connection connection, long lease, CallOptions options)
    {
        using var call = connection.Lease.LeaseKeepAlive(options);
        await call.RequestStream.SendAsync(new LeaseKeepAliveRequest { ID = lease }, isLast: true, CancellationToken.None)
            .ConfigureAwait(false);
        return await call.ResponseStream.MoveNext(CancellationToken.None).ConfigureAwait(false) ? call.ResponseStream.Current.TTL
            : throw new RpcException(new Status(StatusCode.Unavailable, "the store closed the keep-alive without an answer"));
    }

    private Task<TResponse> CallAsync<TRequest, TResponse>(
        TRequest request,
        Func<EtcdConnections.Connection, TRequest, CallOptions, AsyncUnaryCall<TResponse>> send,
        bool idempotent,
        CancellationToken cancellation) =>
        RetryAsync((request, send), static (c, state, o) => state.send(c, state.request, o).ResponseAsync, idempotent,
            _options.CallTimeout, cancellation);

    // Retries a failed call if that is safe, by the rules of etcd's Go client.
    // etcd: client/v3/retry_interceptor.go
    private async Task<TResponse> RetryAsync<TRequest, TResponse>(
        TRequest request,
        Func<EtcdConnections.Connection, TRequest, CallOptions, Task<TResponse>> send,
        bool idempotent,
        TimeSpan patience,
        CancellationToken cancellation)
    {
        using CancellationTokenSource both = new(patience, _time); // the timeout, or the caller's cancellation
        using CancellationTokenRegistration link = cancellation.UnsafeRegister(static s => ((CancellationTokenSource)s!).Cancel(), both);
        long began = _time.GetTimestamp();
        FailedAttempts? attempts = null;
        for (int attempt = 0; ; attempt++)
        {
            EtcdConnections.Connection connection = _connections.Current;
            EtcdException failure;
            try
            {
                Task<TResponse> call = _connections.Count > 1
                    ? SendGuardedAsync(connection, request, send, both.Token)
                    : send(connection, request, new CallOptions(cancellationToken: both.Token));
                return await call.ConfigureAwait(false);
            }
            catch (RpcException e)
            {
                failure = Failed(e, connection, both, cancellation);
                failure = (attempts ??= new()).Add(connection.Endpoint, failure, _time.GetElapsedTime(began));
                if (e.StatusCode == StatusCode.Cancelled)
                {
                    ThrowIfCanceled(failure, cancellation);
                }

                // The store checks the token before it applies a request, so a write may be repeated with a new one.
                bool isTokenStale = connection.Login?.ForgetIfStale(e) == true;

                // A Kapell member whose disk is full gives way: it has proposed nothing, and the others may have room.
                bool givesWay = e.Trailers.Get("kapell-disk-full") is not null && attempt + 1 < _connections.Count;
                if (givesWay)
                {
                    _connections.LeaveFailed(connection);
                }

                bool isSafe = isTokenStale || givesWay || (failure.IsOfMember && (idempotent || failure.NothingSent));
                if (!isSafe || !(_options.WaitForReady || attempt < 2 * _connections.Count))
                {
                    throw failure;
                }
            }

            await Task.Delay(TimeSpan.FromMilliseconds(Math.Min(25 * (attempt + 1), RetryPauseMaxMilliseconds)), _time, both.Token)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            ThrowIfCanceled(failure, cancellation);
            if (both.IsCancellationRequested)
            {
                throw failure;
            }
        }
    }

    /// <summary>Sends a call that fails like a broken connection if its member hangs.</summary>
    private async Task<TResponse> SendGuardedAsync<TRequest, TResponse>(
        EtcdConnections.Connection connection,
        TRequest request,
        Func<EtcdConnections.Connection, TRequest, CallOptions, Task<TResponse>> send,
        CancellationToken cancellation)
    {
        MemberWatchdog watchdog = _connections.WatchdogOf(connection, _time);
        using CancellationTokenSource abort = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        watchdog.Guard(abort, isWatch: false);
        try
        {
            TResponse response = await send(connection, request, new CallOptions(cancellationToken: abort.Token)).ConfigureAwait(false);
            watchdog.Heard();
            return response;
        }
        catch (RpcException) when (abort.IsCancellationRequested && !cancellation.IsCancellationRequested)
        {
            throw new RpcException(new Status(StatusCode.Unavailable, "the member has stopped answering"));
        }
        finally
        {
            watchdog.Release(abort);
        }
    }

    // A caller with its own deadline, such as a health check, finds the cause of the delay in the inner exception.
    private static void ThrowIfCanceled(EtcdException soFar, CancellationToken cancellation)
    {
        if (cancellation.IsCancellationRequested)
        {
            throw new OperationCanceledException("The operation was canceled.", soFar, cancellation);
        }
    }

    private EtcdException Failed(
        RpcException e, EtcdConnections.Connection connection, CancellationTokenSource both, CancellationToken cancellation)
    {
        _connections.ThrowIfDisposed();
        if (e.StatusCode == StatusCode.Cancelled && (cancellation.IsCancellationRequested || both.IsCancellationRequested))
        {
            if (!cancellation.IsCancellationRequested)
            {
                _connections.LeaveFailed(connection);
            }

            return new EtcdException(EtcdErrorKind.Timeout, "context deadline exceeded", e);
        }

        EtcdException failure = EtcdErrors.From(e);
        if (failure.IsOfMember)
        {
            _connections.LeaveFailed(connection);
        }

        return failure;
    }

    private static RangeRequest ToWire(EtcdRange range) => new()
    {
        Key = ToWire(range.Key), RangeEnd = ToWire(range.End), Limit = range.Limit, Revision = range.Revision,
        Serializable = range.Serializable, KeysOnly = range.KeysOnly, CountOnly = range.CountOnly,
    };

    private static Compare ToWire(EtcdCompare compare)
    {
        Compare wire = new()
        {
            Key = ToWire(compare.Key),
            Result = compare.Operator switch
            {
                EtcdCompareOperator.NotEqual => Compare.Types.CompareResult.NotEqual,
                EtcdCompareOperator.Less => Compare.Types.CompareResult.Less,
                EtcdCompareOperator.Greater => Compare.Types.CompareResult.Greater,
                _ => Compare.Types.CompareResult.Equal,
            },
        };
        switch (compare.Target)
        {
            case EtcdCompareTarget.Version:
                wire.Target = Compare.Types.CompareTarget.Version;
                wire.Version = compare.Expected;
                break;
            case EtcdCompareTarget.CreateRevision:
                wire.Target = Compare.Types.CompareTarget.Create;
                wire.CreateRevision = compare.Expected;
                break;
            case EtcdCompareTarget.Value:
                wire.Target = Compare.Types.CompareTarget.Value;
                wire.Value = ToWire(compare.ExpectedValue);
                break;
            case EtcdCompareTarget.Lease:
                wire.Target = Compare.Types.CompareTarget.Lease;
                wire.Lease = compare.Expected;
                break;
            default:
                wire.Target = Compare.Types.CompareTarget.Mod;
                wire.ModRevision = compare.Expected;
                break;
        }

        return wire;
    }

    private static RequestOp ToWire(EtcdOp op) => op switch
    {
        EtcdPut put => new RequestOp { RequestPut = new PutRequest { Key = ToWire(put.Key), Value = ToWire(put.Value),
            Lease = put.Lease } },
        EtcdGet get => new RequestOp { RequestRange = ToWire(get.Range) },
        EtcdDelete delete => new RequestOp
        {
            RequestDeleteRange = new DeleteRangeRequest { Key = ToWire(delete.Key), RangeEnd = ToWire(delete.End) },
        },
        null => throw new ArgumentNullException(nameof(op), "an operation of the transaction is null"),
        _ => throw new System.Diagnostics.UnreachableException(),
    };

    private static EtcdRangeResult FromWire(RangeResponse response, long revision)
    {
        EtcdEntry[] entries = new EtcdEntry[response.Kvs.Count];
        for (int i = 0; i < entries.Length; i++)
        {
            entries[i] = FromWire(response.Kvs[i]);
        }

        return new EtcdRangeResult(entries, response.More, response.Count, revision);
    }
}
