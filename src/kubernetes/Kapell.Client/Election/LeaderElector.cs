using System.Globalization;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Kapell.Client.Election;

/// <summary>Elects one leader among candidates through a Lease object. Candidates that use client-go can share the lease.</summary>
/// <remarks>
/// The work runs only after this candidate has written itself into the lease. It is cancelled when no renewal has succeeded for
/// RenewDeadline, which is before another candidate may acquire the lease if clocks run at about the same speed. Clock offsets do not
/// matter: a lease is valid for LeaseDuration after this process saw it change. The election provides no fencing: a write sent just before
/// the deadline may arrive after the next leader's first write. Kubernetes: client-go/tools/leaderelection/leaderelection.go
/// </remarks>
public sealed class LeaderElector(KubeClient client, LeaderElectionOptions options, TimeProvider time, Prng random, ILogger log)
{
    private const double JitterFactor = 1.2;
    private static readonly TimeSpan StuckAfter = TimeSpan.FromSeconds(20);
    private readonly ObjectKey _key = new((options ?? throw new ArgumentNullException(nameof(options))).Namespace, options.Name);
    private KubeObject? _observed;
    private string _observedSpec = "";
    private long _observedAt;
    private string _reportedLeader = "";

    /// <summary>Creates a candidate that seeds the jitter of its attempts itself.</summary>
    public LeaderElector(KubeClient client, LeaderElectionOptions options, TimeProvider time, ILogger? log = null)
        : this(client ?? throw new ArgumentNullException(nameof(client)), options, time ?? throw new ArgumentNullException(nameof(time)),
            Waits.Jitter(), log ?? NullLogger.Instance)
    {
    }

    /// <summary>The identity of the lease holder as last observed; empty if the lease is free.</summary>
    public string Leader => _observed?.Spec.Text("holderIdentity") ?? "";

    /// <summary>True if the lease named this candidate when it was last read.</summary>
    public bool IsLeader => Leader == options.Identity;

    /// <summary>The error for a health check if this leader is stuck, neither renewing nor giving up its lease. Null if healthy.</summary>
    /// <remarks>Kubernetes: client-go/tools/leaderelection/healthzadaptor.go</remarks>
    public string? Trouble => IsLeader && time.GetElapsedTime(_observedAt) > options.LeaseDuration + StuckAfter
        ? $"failed election to renew leadership on lease {_key}" : null;

    /// <summary>The reason why the last attempt to read or write the lease failed; null after a success.</summary>
    internal string? LastFailure { get; private set; }

    /// <summary>
    /// Waits for leadership, runs <paramref name="lead"/>, and returns true when it ended by itself or the token was cancelled, false
    /// when leadership was lost: the caller then stops its process or tries again.
    /// </summary>
    public async Task<bool> RunAsync(Func<CancellationToken, Task> lead, CancellationToken cancellation)
    {
        ArgumentNullException.ThrowIfNull(lead);
        ClientMeters.Lease(options.Name, isLeader: false);
        try
        {
            await AcquireAsync(cancellation).OffContext();
        }
        catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
        {
            return true;
        }

        Log.LeaseAcquired(log, _key.ToString());
        ClientMeters.Lease(options.Name, isLeader: true);
        using CancellationTokenSource leading = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        Task work = Task.Run(() => lead(leading.Token), CancellationToken.None);
        Task<bool> renew = RenewAsync(leading.Token);
        await Task.WhenAny(work, renew).OffContext();
        bool lost = renew.IsCompleted && !cancellation.IsCancellationRequested && !await renew.OffContext();
        await leading.CancelAsync().OffContext();
        ClientMeters.Lease(options.Name, isLeader: false);
        try
        {
            await work.OffContext();
        }
        catch (OperationCanceledException) when (leading.IsCancellationRequested)
        {
        }
        finally
        {
            await renew.OffContext();
            if (lost)
            {
                Log.LeaseLost(log, _key.ToString());
            }
            else if (options.ReleaseOnCancel)
            {
                await ReleaseAsync().OffContext();
            }
        }

        return !lost;
    }

    private async Task AcquireAsync(CancellationToken cancellation)
    {
        while (!await TryAcquireOrRenewAsync(cancellation).OffContext())
        {
            await time.DelayAsync(options.RetryPeriod * (1 + (JitterFactor * random.NextDouble())), cancellation).OffContext();
        }
    }

    /// <summary>Renews the lease periodically. Returns false when RenewDeadline passes without a renewal, true when cancelled.</summary>
    private async Task<bool> RenewAsync(CancellationToken cancellation)
    {
        long renewedAt = time.GetTimestamp();
        try
        {
            while (true)
            {
                await time.DelayAsync(options.RetryPeriod, cancellation).OffContext();
                using CancellationTokenSource deadline = new(Positive(options.RenewDeadline - time.GetElapsedTime(renewedAt)), time);
                using CancellationTokenSource both = CancellationTokenSource.CreateLinkedTokenSource(cancellation, deadline.Token);
                long started = time.GetTimestamp();
                bool renewed;
                try
                {
                    renewed = await TryAcquireOrRenewAsync(both.Token).OffContext();
                }
                catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
                {
                    renewed = false;
                }

                if (renewed)
                {
                    renewedAt = started;
                }
                else if (time.GetElapsedTime(renewedAt) >= options.RenewDeadline)
                {
                    return false;
                }
            }
        }
        catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
        {
            return true;
        }
    }

    private static TimeSpan Positive(TimeSpan t) => t > TimeSpan.FromMilliseconds(1) ? t : TimeSpan.FromMilliseconds(1);

    private async Task<bool> TryAcquireOrRenewAsync(CancellationToken cancellation)
    {
        try
        {
            if (IsLeader && LastFailure is null && await TryRenewUnreadAsync(cancellation).OffContext())
            {
                return true;
            }

            KubeObject? lease = await GetOrNullAsync(cancellation).OffContext();
            if (lease is null)
            {
                Observe(await client.CreateAsync(Resources.Leases, options.Namespace, Record(null, out _), cancellation).OffContext());
                LastFailure = null;
                return true;
            }

            Observe(lease);
            if (!IsLeader && Leader.Length > 0 && !Expired(lease))
            {
                LastFailure = null;
                return false;
            }

            JsonObject record = Record(lease, out _);
            Observe(await client.UpdateAsync(Resources.Leases, _key, record, cancellation).OffContext());
            LastFailure = null;
            return true;
        }
        catch (Exception e) when (!cancellation.IsCancellationRequested)
        {
            if (e is not StatusException { IsConflict: true } and not StatusException { IsAlreadyExists: true })
            {
                LastFailure = e.Message;
                Log.LeaseFailed(log, _key.ToString(), ExceptionText.Of(e));
            }

            return false;
        }
    }

    /// <summary>Renews without reading first, as client-go does. The write fails if anybody else has changed the lease.</summary>
    private async Task<bool> TryRenewUnreadAsync(CancellationToken cancellation)
    {
        try
        {
            Observe(await client.UpdateAsync(Resources.Leases, _key, Record(_observed, out _), cancellation).OffContext());
            return true;
        }
        catch (StatusException e) when (e.IsConflict || e.IsNotFound)
        {
            return false;
        }
    }

    private async Task<KubeObject?> GetOrNullAsync(CancellationToken cancellation)
    {
        try
        {
            return await client.GetAsync(Resources.Leases, _key, cancellation).OffContext();
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return null;
        }
    }

    // Clocks of different machines are not compared: the lease duration starts when this process saw the lease change.
    private bool Expired(KubeObject lease)
    {
        double seconds = lease.Spec.Long("leaseDurationSeconds", (long)options.LeaseDuration.TotalSeconds);
        return time.GetElapsedTime(_observedAt) >= TimeSpan.FromSeconds(Math.Min(seconds, options.LeaseDuration.TotalSeconds));
    }

    private void Observe(KubeObject lease)
    {
        string spec = lease.Spec.ValueKind == JsonValueKind.Object ? lease.Spec.GetRawText() : "";
        if (_observed is null || spec != _observedSpec)
        {
            _observedSpec = spec;
            _observedAt = time.GetTimestamp();
        }

        _observed = lease;
        if (Leader != _reportedLeader)
        {
            _reportedLeader = Leader;
            Log.NewLeader(log, _reportedLeader);
        }
    }

    private JsonObject Record(KubeObject? lease, out JsonObject spec)
    {
        string now = MicroTime(time.GetUtcNow());
        JsonObject json = lease?.ToNode() ?? new JsonObject
        {
            ["apiVersion"] = "coordination.k8s.io/v1", ["kind"] = "Lease",
            ["metadata"] = new JsonObject { ["name"] = options.Name, ["namespace"] = options.Namespace },
        };
        bool mine = lease is not null && lease.Spec.Text("holderIdentity") == options.Identity;
        long transitions = Math.Min(lease?.Spec.Long("leaseTransitions") ?? 0, int.MaxValue - 1); // leaseTransitions is an int32
        spec = json["spec"] as JsonObject ?? new JsonObject();
        json["spec"] ??= spec;
        spec["holderIdentity"] = options.Identity;
        spec["leaseDurationSeconds"] = (long)options.LeaseDuration.TotalSeconds;
        spec["renewTime"] = now;
        spec["acquireTime"] = mine && lease!.Spec.Has("acquireTime") ? lease.Spec.Text("acquireTime") : now;
        spec["leaseTransitions"] = mine || lease is null ? transitions : transitions + 1;
        return json;
    }

    // Like client-go, writes an empty holder and a duration of one second, so that the next candidate acquires the lease at once.
    private async Task ReleaseAsync()
    {
        if (!IsLeader || _observed is null)
        {
            return;
        }

        JsonObject json = Record(_observed, out JsonObject spec);
        spec["holderIdentity"] = "";
        spec["leaseDurationSeconds"] = 1;
        using CancellationTokenSource limit = new(TimeSpan.FromSeconds(2), time);
        try
        {
            _observed = await client.UpdateAsync(Resources.Leases, _key, json, limit.Token).OffContext();
        }
        catch (Exception e) when (e is StatusException or HttpRequestException or IOException or TimeoutException
            or OperationCanceledException)
        {
            Log.LeaseFailed(log, _key.ToString(), "could not be released: " + e.Message);
        }
    }

    internal static string MicroTime(DateTimeOffset t) =>
        t.UtcDateTime.ToString("yyyy-MM-dd'T'HH:mm:ss.ffffff'Z'", CultureInfo.InvariantCulture);
}
