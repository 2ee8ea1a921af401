using Google.Protobuf;
using Grpc.Core;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Proxy.Forwarding;
using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Proxy.Leasing;

/// <summary>
/// Keeps alive the lease of a proxy's leasing keys, and releases the keys that others revoke. While no member responds, cached reads
/// continue as long as the lease is certain to be valid. The lease is renewed only at the member that serves the watch, so that it cannot
/// stay alive while a partitioned member hides revocations.
/// </summary>
/// <param name="leasings">The namespace of the leasing keys in the store.</param>
/// <param name="kv">Deletes a leasing key when it is revoked.</param>
/// <param name="keys">The cache of leased keys.</param>
/// <param name="upstreams">The members.</param>
/// <param name="time">The clock for lease expiry and retries.</param>
/// <param name="logger">The proxy's logger.</param>
internal sealed class LeasingSession(KeyNamespace leasings, LeasedKv kv, LeasedKeys keys, Upstreams upstreams, TimeProvider time,
    ILogger logger)
{
    private const int TtlSeconds = 60; // etcd: concurrency.NewSession
    private const int RenewalsPerTtl = 6;

    // The fraction of the TTL that is trusted, as a margin for clock drift. Network delay is safe, because the TTL is counted from the
    // request.
    private const double SafeShare = 0.9;

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(1);

    private readonly (ByteString Key, ByteString End) _all = leasings.Inside(ByteString.Empty, ByteString.CopyFrom(0));
    private long _lease;
    private long _validUntil; // The timestamp until which the lease is certain to be valid.
    private long _next; // The revision at which the watch resumes.
    private bool _heard; // Whether the watch has responded since the last progress request.
    private string _said = "";

    /// <summary>Holds a lease, replacing it when it is lost, until the proxy stops.</summary>
    public async Task RunAsync(CancellationToken stopping)
    {
        while (!stopping.IsCancellationRequested)
        {
            Upstream upstream = upstreams.InOrder()[0];
            try
            {
                await BeginAsync(upstream, stopping);
                await HoldAsync(upstream, stopping);
            }
            catch (Exception e) when (e is RpcException or ObjectDisposedException)
            {
                Failed(upstream, e, stopping);
            }
            catch (OperationCanceledException)
            {
                return;
            }

            await Task.Delay(Pause, time, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private async Task BeginAsync(Upstream upstream, CancellationToken stopping)
    {
        long asked = time.GetTimestamp();
        LeaseGrantResponse granted =
            await new Lease.LeaseClient(upstream.Channel).LeaseGrantAsync(new LeaseGrantRequest { TTL = TtlSeconds }, Soon(stopping));
        (_lease, _validUntil, _next) = (granted.ID, Until(asked, granted.TTL), granted.Header.Revision + 1);
    }

    /// <summary>Watches and renews until the lease expires or the state of the leasing keys is unknown.</summary>
    /// <param name="upstream">The member to try first.</param>
    /// <param name="stopping">Cancelled when the proxy stops.</param>
    private async Task HoldAsync(Upstream upstream, CancellationToken stopping)
    {
        try
        {
            while (time.GetTimestamp() < _validUntil)
            {
                try
                {
                    await WatchAsync(upstream, stopping);
                }
                catch (RpcException e) when (e.StatusCode is StatusCode.Unavailable or StatusCode.DeadlineExceeded or StatusCode.Cancelled
                    or StatusCode.ResourceExhausted)
                {
                    Failed(upstream, e, stopping);
                }

                await Task.Delay(Pause, time, stopping);
                upstream = upstreams.InOrder()[0];
            }
        }
        finally
        {
            keys.End();
            await RevokeAsync(upstream);
        }
    }

    /// <summary>
    /// Watches the leasing keys and renews the lease at one member. Ends only by an exception, which also ends the watch.
    /// </summary>
    private async Task WatchAsync(Upstream upstream, CancellationToken stopping)
    {
        using CancellationTokenSource over = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        using var watch = new Watch.WatchClient(upstream.Channel).Watch(cancellationToken: over.Token);
        try
        {
            await OpenAsync(watch, over.Token);
            await await Task.WhenAny(ReadAsync(watch.ResponseStream, over.Token), RenewAsync(upstream, watch.RequestStream, over.Token));
        }
        catch (InvalidOperationException)
        {
            // The call has ended, or the member has left the cluster.
            throw new RpcException(new Status(StatusCode.Unavailable, "the watch of the leasing keys has ended"));
        }
        finally
        {
            await over.CancelAsync();
        }
    }

    private async Task OpenAsync(AsyncDuplexStreamingCall<WatchRequest, WatchResponse> watch, CancellationToken cancellation)
    {
        WatchCreateRequest create = new() { Key = _all.Key, RangeEnd = _all.End, StartRevision = _next };
        await watch.RequestStream.SendAsync(new WatchRequest { CreateRequest = create }, isLast: false, cancellation);
        using CancellationTokenSource late = new(Patience, time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, late.Token);
        if (!await watch.ResponseStream.MoveNext(either.Token))
        {
            throw new RpcException(new Status(StatusCode.Unavailable, "the watch of the leasing keys has ended"));
        }

        RefuseCanceled(watch.ResponseStream.Current);
    }

    private static void RefuseCanceled(WatchResponse response)
    {
        if (response.Canceled)
        {
            string reason = response.CompactRevision > 0 ? "etcdserver: mvcc: required revision has been compacted" : response.CancelReason;
            throw new RpcException(new Status(StatusCode.FailedPrecondition, $"the leasing keys cannot be watched: {reason}"));
        }
    }

    private async Task ReadAsync(IAsyncStreamReader<WatchResponse> responses, CancellationToken cancellation)
    {
        while (await responses.MoveNext(cancellation))
        {
            Volatile.Write(ref _heard, true);
            WatchResponse response = responses.Current;
            RefuseCanceled(response);
            foreach (Event one in response.Events)
            {
                ByteString key = leasings.Strip(one.Kv.Key);
                if (one.Type == Event.Types.EventType.Delete)
                {
                    keys.Gone(key, one.Kv.ModRevision);
                }
                else if (one.Kv.Version > 1 && one.Kv.Lease != _lease)
                {
                    // The leasing key now belongs to another proxy, or was overwritten by a client that does not use leasing.
                    keys.Lost(key, one.Kv.ModRevision);
                }
                else if (one.Kv.Value == LeasedKv.Revoke && one.Kv.Lease == _lease)
                {
                    await kv.RescindAsync(key, one.Kv.ModRevision, Soon(cancellation));
                }
            }

            // A revision arrives in one message. Advance only after handling it, so that a failed release is retried by the next watch.
            _next = response.Events.Count > 0 ? response.Events[^1].Kv.ModRevision + 1 : _next;
        }

        throw new RpcException(new Status(StatusCode.Unavailable, "the watch of the leasing keys has ended"));
    }

    private async Task RenewAsync(Upstream upstream, IClientStreamWriter<WatchRequest> watch, CancellationToken cancellation)
    {
        while (true)
        {
            // A probe read that fails once authentication is enabled, so that values cached without a user stop being served.
            await new KV.KVClient(upstream.Channel).RangeAsync(new RangeRequest { Key = _all.Key, CountOnly = true }, Soon(cancellation));
            await KeepAliveAsync(upstream, cancellation);
            Volatile.Write(ref _heard, false);
            await watch.SendAsync(new WatchRequest { ProgressRequest = new WatchProgressRequest() }, isLast: false, cancellation);
            await Task.Delay(TimeSpan.FromSeconds(TtlSeconds / RenewalsPerTtl), time, cancellation);
            if (!Volatile.Read(ref _heard))
            {
                throw new RpcException(new Status(StatusCode.Unavailable, "the watch of the leasing keys has stopped responding"));
            }
        }
    }

    private async Task KeepAliveAsync(Upstream upstream, CancellationToken cancellation)
    {
        long asked = time.GetTimestamp();
        using var call = new Lease.LeaseClient(upstream.Channel).LeaseKeepAlive(Soon(cancellation));
        await call.RequestStream.SendAsync(new LeaseKeepAliveRequest { ID = _lease }, isLast: true, cancellation);
        if (!await call.ResponseStream.MoveNext(cancellation))
        {
            throw new RpcException(new Status(StatusCode.Unavailable, "the keep-alive was ended without an answer"));
        }

        if (call.ResponseStream.Current.TTL <= 0)
        {
            throw new RpcException(new Status(StatusCode.NotFound, "the lease of the leasing keys has ended"));
        }

        _validUntil = Until(asked, call.ResponseStream.Current.TTL);
        keys.Renew(_lease, _validUntil);
        upstreams.Heard(upstream);
        if (_said != upstream.Address)
        {
            _said = upstream.Address;
            ProxyLog.LeasingHeld(logger, upstream.Address, _lease);
        }
    }

    /// <summary>Revokes the lease, so that writers need not wait for it to expire.</summary>
    private async Task RevokeAsync(Upstream upstream)
    {
        try
        {
            await new Lease.LeaseClient(upstream.Channel).LeaseRevokeAsync(new LeaseRevokeRequest { ID = _lease },
                Soon(CancellationToken.None));
        }
        catch (RpcException e) when (e.StatusCode != StatusCode.NotFound)
        {
            ProxyLog.LeasingNotRevoked(logger, _lease, UpstreamCalls.Plain(e, upstream).Status.Detail);
        }
        catch (RpcException)
        {
            // The lease has already expired.
            return;
        }
    }

    /// <exception cref="OperationCanceledException">The proxy stops.</exception>
    private void Failed(Upstream upstream, Exception e, CancellationToken stopping)
    {
        stopping.ThrowIfCancellationRequested();
        Status plain = UpstreamCalls.Plain(e, upstream).Status;
        string reason = plain.Detail;
        if (plain.StatusCode == StatusCode.Unavailable)
        {
            upstreams.Suspect(upstream, reason);
        }

        if (_said != reason)
        {
            _said = reason;
            ProxyLog.LeasingInterrupted(logger, reason);
        }
    }

    private long Until(long asked, long ttlSeconds) => asked + (long)(ttlSeconds * SafeShare * time.TimestampFrequency);

    private CallOptions Soon(CancellationToken cancellation) =>
        new(deadline: (time.GetUtcNow() + Patience).UtcDateTime, cancellationToken: cancellation);
}
