using System.Runtime.CompilerServices;

namespace Kapell.Etcd.Client;

/// <summary>
/// A lease that is renewed in the background until it is disposed. Keys written with <see cref="Lease"/> disappear when the session ends
/// or the process dies: use it to register a service.
/// </summary>
public sealed class EtcdSession : IAsyncDisposable, IDisposable
{
    /// <summary>The fraction of the TTL that the client relies on. The rest covers clock drift and late timers.</summary>
    private const double TrustedPart = 0.9;
    private const int GrantsMax = 3;
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan RevokePatience = TimeSpan.FromSeconds(5);
    private readonly EtcdClient _client;
    private readonly TimeSpan _timeToLive;
    private readonly CancellationTokenSource _lost;
    private readonly Task _renewing;
    private Exception? _reason;
    private volatile EtcdException? _lastFailure;
    private int _disposed;

    private EtcdSession(EtcdClient client, long lease, TimeSpan timeToLive, long askedAt)
    {
        (_client, Lease, _timeToLive) = (client, lease, timeToLive);
        _lost = new CancellationTokenSource(Timeout.InfiniteTimeSpan, client.Time);
        Lost = _lost.Token;
        TrustFrom(askedAt);
        _renewing = RenewAsync();
    }

    /// <summary>The default time to live of sessions, locks and elections: 15 seconds.</summary>
    public static TimeSpan DefaultTimeToLive { get; } = TimeSpan.FromSeconds(15);

    /// <summary>The id of the lease, for the <c>lease</c> argument of a put.</summary>
    public long Lease { get; }

    /// <summary>
    /// Cancelled when the session is disposed, when a renewal finds the lease revoked, or when no renewal has succeeded for nine tenths of
    /// the time to live, which is before the store lets the lease expire.
    /// </summary>
    public CancellationToken Lost { get; }

    /// <summary>Why <see cref="Lost"/> is cancelled. Null while the session lives.</summary>
    public Exception? LostReason => !Lost.IsCancellationRequested ? null : _reason ?? new EtcdException(EtcdErrorKind.Timeout,
        $"lease {Lease:x} could not be renewed within its time to live of {_timeToLive.TotalSeconds} s", _lastFailure);

    /// <inheritdoc cref="StartAsync(EtcdClient, TimeSpan?, CancellationToken)"/>
    [OverloadResolutionPriority(-1)]
    public static Task<EtcdSession> StartAsync(EtcdClient client, CancellationToken cancellation) => StartAsync(client, null, cancellation);

    /// <summary>Creates a lease and begins to renew it, three times in each time to live.</summary>
    /// <param name="timeToLive">How long keys outlive a dead process: whole seconds, at most a day. The default is 15 seconds.</param>
    /// <exception cref="EtcdException">The store did not grant the lease.</exception>
    public static async Task<EtcdSession> StartAsync(EtcdClient client, TimeSpan? timeToLive = null,
        CancellationToken cancellation = default)
    {
        ArgumentNullException.ThrowIfNull(client);
        TimeSpan ttl = timeToLive ?? DefaultTimeToLive;
        if (ttl <= TimeSpan.Zero || ttl > TimeSpan.FromDays(1) || ttl.Ticks % TimeSpan.TicksPerSecond != 0)
        {
            throw new ArgumentOutOfRangeException(nameof(timeToLive), ttl, "a time to live is whole seconds, from one second to one day");
        }

        for (int grant = 0; grant < GrantsMax; grant++)
        {
            long askedAt = client.Time.GetTimestamp();
            long lease = await client.LeaseGrantAsync((long)ttl.TotalSeconds, cancellation).ConfigureAwait(false);

            // After a slow grant, too little of the TTL may be left: grant again. The unused lease has no keys, and expires.
            if (client.Time.GetElapsedTime(askedAt) < ttl / 2)
            {
                return new EtcdSession(client, lease, ttl, askedAt);
            }
        }

        throw new EtcdException(EtcdErrorKind.Timeout,
            $"the store needs more than half of the time to live of {ttl.TotalSeconds} s to grant a lease; choose a longer one");
    }

    /// <summary>
    /// Cancels <see cref="Lost"/> and revokes the lease, which deletes its keys. If the store does not answer within five seconds, the
    /// lease is left to expire.
    /// </summary>
    public async ValueTask DisposeAsync()
    {
        if (Interlocked.Exchange(ref _disposed, 1) != 0)
        {
            return;
        }

        try
        {
            await LoseAsync(GivenUp()).ConfigureAwait(false);
            await _renewing.ConfigureAwait(false);
        }
        finally
        {
            await RevokeAsync().ConfigureAwait(false);
        }
    }

    /// <inheritdoc cref="DisposeAsync"/>
    public void Dispose()
    {
        if (Interlocked.Exchange(ref _disposed, 1) != 0)
        {
            return;
        }

        // Dispose does not wait for the renewal loop: a callback of Lost may call it, and the loop ends in a later callback.
        try
        {
            LoseAsync(GivenUp()).GetAwaiter().GetResult();
        }
        finally
        {
            RevokeAsync().GetAwaiter().GetResult();
        }
    }

    /// <summary>Stops the renewals and cancels <see cref="Lost"/>. Only the first reason is kept.</summary>
    internal Task LoseAsync(Exception reason)
    {
        if (!Lost.IsCancellationRequested)
        {
            Interlocked.CompareExchange(ref _reason, reason, null);
        }

        return _lost.CancelAsync();
    }

    private ObjectDisposedException GivenUp() => new(nameof(EtcdSession), $"lease {Lease:x} was given up by its holder");

    private async Task RevokeAsync()
    {
        using CancellationTokenSource patience = new(RevokePatience, _client.Time);
        try
        {
            await _client.LeaseRevokeAsync(Lease, patience.Token).ConfigureAwait(false);
        }
        catch (Exception e) when (e is OperationCanceledException or ObjectDisposedException
            or EtcdException { IsOfMember: true } or EtcdException { Kind: EtcdErrorKind.LeaseNotFound or EtcdErrorKind.TooManyRequests })
        {
            // The lease has already ended, or will expire now that renewals have stopped.
        }
    }

    /// <summary>
    /// Resets the local expiry timer. It counts from when the request was sent, because the store's TTL cannot start earlier.
    /// </summary>
    private void TrustFrom(long sentAt)
    {
        TimeSpan left = (_timeToLive * TrustedPart) - _client.Time.GetElapsedTime(sentAt);
        _lost.CancelAfter(left > TimeSpan.Zero ? left : TimeSpan.Zero);
    }

    private async Task RenewAsync()
    {
        TimeSpan pause = _timeToLive / 3;
        while (!Lost.IsCancellationRequested)
        {
            try
            {
                await Task.Delay(pause, _client.Time, Lost).ConfigureAwait(false);
                long sentAt = _client.Time.GetTimestamp();

                // A timeout of a fifth of the TTL leaves time to try two other members if this one does not respond.
                await _client.KeepAliveAsync(Lease, _timeToLive / 5, Lost).ConfigureAwait(false);
                TrustFrom(sentAt);
                pause = _timeToLive / 3;
            }
            catch (OperationCanceledException) when (Lost.IsCancellationRequested)
            {
                return;
            }
            catch (EtcdException e) when (e.Kind != EtcdErrorKind.LeaseNotFound)
            {
                (_lastFailure, pause) = (e, RetryPause);
            }
            catch (Exception e)
            {
                await LoseAsync(e).ConfigureAwait(false);
            }
        }
    }
}
