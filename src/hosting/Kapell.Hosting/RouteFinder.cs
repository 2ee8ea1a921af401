using System.Net;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Queues;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Hosting;

/// <summary>
/// Tells this router's doors which pod serves. It asks the pods themselves, so a failover needs neither the manager nor the managing
/// cluster's API server.
/// </summary>
internal sealed class RouteFinder(KubeClient client, ClusterCache cache, TenantClient tenants, TimeProvider time, ILogger log)
    : IReconciler<ObjectKey>
{
    /// <summary>The field of the status by which a router wakes a cluster, and keeps it awake.</summary>
    public const string UseField = "lastUsed";

    private static readonly TimeSpan WhileWaking = TimeSpan.FromMilliseconds(25), WhileElecting = TimeSpan.FromMilliseconds(250),
        WhileServing = TimeSpan.FromSeconds(1), WakeAgainAfter = TimeSpan.FromSeconds(2);
    private CancellationToken _running;

    public string Name => "routes";

    /// <summary>True while the manager runs in this process, and sees the doors itself.</summary>
    public bool HasManager { get; set; }

    /// <summary>True if the router outlives this process, and so must know the pod of each application before it is visited.</summary>
    public bool HasRouterProcess { get; init; }

    public async Task RunAsync(CancellationToken stopping)
    {
        _running = stopping;
        using WorkQueue<ObjectKey> queue = new(time);
        cache.Changed += queue.Add;
        cache.Entered += queue.Add;
        cache.AnnounceAll();
        await new ReconcilerHost<ObjectKey>(this, queue, log).RunAsync(1, stopping);
    }

    public Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (cache.Find(key) is not (HostedCluster cluster, Tenant tenant))
        {
            return Task.FromResult(ReconcileResult.Done);
        }

        KubeObject[] pods = [.. cache.PodsOf(cluster).OfType<KubeObject>().Where(static pod => PodFacts.AddressOf(pod) is not null)];
        TimeSpan?[] waits = [FindActive(cluster, tenant, pods), ReportUse(cluster, tenant, hasPods: pods.Length > 0)];
        return Task.FromResult(new ReconcileResult(waits.Min()));
    }

    /// <returns>The time until the next look; null if only a change calls for one.</returns>
    private TimeSpan? FindActive(HostedCluster cluster, Tenant tenant, KubeObject[] pods)
    {
        Door door = tenant.Door;
        IPAddress? served = door.Served;
        KubeObject[] others = [.. pods.Where(pod => !Equals(PodFacts.AddressOf(pod), served))];
        if (served is not null && others.Length == pods.Length)
        {
            door.Serve(null);
        }

        bool looksAhead = HasRouterProcess && door.Served is null && cluster.Object.Spec.Bool("expose") && (door.IsAwake || !HasManager);
        if (!(door.IsInUse || looksAhead) || others.Length == 0 || cluster.Version.Length == 0 || tenant.Token.Length == 0)
        {
            return null;
        }

        TenantOrder order = cache.OrderFor(cache.FactsOf(cluster)) with { IsOfRouter = true };
        foreach (KubeObject pod in others.Where(pod => tenant.Probes.TryAdd(pod.Uid, true)))
        {
            _ = ProbeAsync(tenant, pod, order); // a silent pod must not delay the next question to the others
        }

        if (door.Served is not null || !door.IsInUse)
        {
            return WhileServing;
        }

        return pods.Length == 1 ? WhileWaking : WhileElecting;
    }

    private async Task ProbeAsync(Tenant tenant, KubeObject pod, TenantOrder order)
    {
        try
        {
            Outcome report = await tenants.AskAsync(cache.PortOf(pod)!, tenant.Token, order, _running);
            bool stillRuns = cache.Get(ObjectKind.Pod, pod.Key) is { IsDeleting: false } now && now.Uid == pod.Uid;
            if (stillRuns && report.Refusal is null && TenantState.Read(report.Answer) is { IsStandby: false } active
                && (active.NotReady.Length == 0 || tenant.Door.Served is null))
            {
                tenant.Pass = active.Generation is null ? new RouterPass(tenant.Token, NamesVisitor: false) : RouterPass.Of(tenant.Token);
                tenant.Door.Serve(PodFacts.AddressOf(pod));
            }
        }
        finally
        {
            tenant.Probes.TryRemove(pod.Uid, out _);
        }
    }

    /// <returns>The time until the next report may be due; null if none will be.</returns>
    private TimeSpan? ReportUse(HostedCluster cluster, Tenant tenant, bool hasPods)
    {
        TimeSpan sinceReport = tenant.UseReportedAt is { } at ? time.GetElapsedTime(at) : TimeSpan.MaxValue;
        bool wakes = tenant.Door.HasWaiters && !hasPods;
        bool keepsAwake = tenant.Door.Served is not null && tenant.Door.IdleFor < sinceReport
            && cluster.Object.Status.Text("phase") != Phases.Sleeping;
        TimeSpan? every = wakes ? WakeAgainAfter : cluster.SleepAfter / 3;
        if (!(wakes || keepsAwake) || every is not { } period)
        {
            return null;
        }

        if (sinceReport < period)
        {
            return period - sinceReport;
        }

        tenant.UseReportedAt = time.GetTimestamp();
        if (!HasManager)
        {
            _ = WriteUseAsync(cluster); // handles its own errors; an API server that hangs must not delay the probes
        }

        return period;
    }

    private async Task WriteUseAsync(HostedCluster cluster)
    {
        JsonObject patch = new() { ["status"] = new JsonObject { [UseField] = KubeTime.FormatMicro(time.GetUtcNow()) } };
        ObjectKey key = cluster.Object.Key;
        try
        {
            await client.PatchAsync(HostedCluster.Resource, key, PatchKind.Merge, patch, RequestOptions.For("status"), _running);
        }
        catch (Exception e) when (!_running.IsCancellationRequested)
        {
            Log.Retrying(log, $"reporting the use of {key}", e.Message);
        }
    }
}
