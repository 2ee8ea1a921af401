using System.Collections.Immutable;
using System.Runtime.CompilerServices;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Queues;
using Kapell.Component;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Hosting;

/// <summary>The controller of the kind Cluster, for one term as leader: gathers facts, and runs rounds of <see cref="Decision"/>.</summary>
internal sealed class HostingManager : IReconciler<ObjectKey>, IDisposable
{
    private const int Workers = 128; // each may wait for a control plane that hangs
    private static readonly TimeSpan AfterConflict = TimeSpan.FromMilliseconds(250), ResizePause = TimeSpan.FromMinutes(5);
    private readonly ConditionalWeakTable<Tenant, RoundMemory> _memories = [];
    private readonly SemaphoreSlim _inheriting = new(1); // see HostedCluster.AwaitsKeys
    private readonly KubeClient _client;
    private readonly ClusterCache _cache;
    private readonly TenantClient _tenants;
    private readonly TimeProvider _time;
    private readonly ILogger _log;
    private readonly WorkQueue<ObjectKey> _queue;
    private readonly EventRecorder _events;
    private readonly StepRunner _steps;
    private readonly EgressRelay _egress;
    private CancellationToken _leading;

    public HostingManager(KubeClient client, ClusterCache cache, TenantClient tenants, TimeProvider time, ILogger log)
    {
        (_client, _cache, _tenants, _time, _log) = (client, cache, tenants, time, log);
        _queue = new WorkQueue<ObjectKey>(time);
        _events = new EventRecorder(client, HostingSettings.App, Environment.MachineName, time, log);
        _steps = new StepRunner(client, cache, tenants, _events, time);
        _egress = new EgressRelay(ReadEgressAsync, time);
    }

    public string Name => "clusters";

    public Task RunAsync(CancellationToken leading)
    {
        _leading = leading;
        _cache.Changed += _queue.Add;
        _cache.AnnounceAll();
        return ComponentCommand.RunPartsAsync(leading, _events.RunAsync,
            running => new ReconcilerHost<ObjectKey>(this, _queue, _log).RunAsync(Workers, running));
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (_cache.Find(key) is not (HostedCluster cluster, Tenant tenant))
        {
            return ReconcileResult.Done; // the garbage collector deletes the pods
        }

        RoundMemory memory = Recall(cluster, tenant);
        ClusterFacts facts = await ObserveAsync(cluster, tenant, memory, cancellation);
        if (!cluster.AwaitsKeys)
        {
            return ReconcileResult.After(await RunRoundAsync(facts, tenant.Door, memory, cancellation));
        }

        await _inheriting.WaitAsync(cancellation);
        try
        {
            return ReconcileResult.After(await RunRoundAsync(facts, tenant.Door, memory, cancellation));
        }
        finally
        {
            _inheriting.Release();
        }
    }

    public void Dispose()
    {
        _cache.Changed -= _queue.Add;
        _queue.Dispose();
        _inheriting.Dispose();
    }

    /// <returns>The time until the next round.</returns>
    private async Task<TimeSpan> RunRoundAsync(ClusterFacts first, Door door, RoundMemory memory, CancellationToken cancellation)
    {
        // A Cluster that has got its keys goes on in a new round, which blocks no other.
        for (ClusterFacts? facts = first; facts is not null && facts.Cluster.AwaitsKeys == first.Cluster.AwaitsKeys;)
        {
            Remember(facts, memory);
            facts = facts with { IsAwake = door.IsAwake, IdleFor = door.IdleFor, RememberedKeys = memory.Keys };
            ManagerStep step = Decision.Next(facts);
            if (step is EndRound end)
            {
                memory.Setbacks = end.IsBlocked ? memory.Setbacks + 1 : 0;
                memory.LackedRoom = ReplicaPods.StillLacksRoom(facts, end);
                return end.NextIn;
            }

            facts = step is Refresh
                ? await LiveFacts.ReadAsync(_client, facts, cancellation)
                : await _steps.PerformAsync(step, facts, door, cancellation);
            if (step is ResizePod && facts?.Outcomes[step.Id].Refusal is not null)
            {
                memory.ResizeRefusedAt = _time.GetTimestamp();
            }
        }

        return AfterConflict;
    }

    private void Remember(ClusterFacts facts, RoundMemory memory)
    {
        HostedCluster cluster = facts.Cluster;
        TenantKeys? keys = TenantKeys.Find(facts.Find(ObjectKind.Secret, cluster.Volume));
        if (keys?.Authority == cluster.Authority && (facts.IsFresh || memory.Keys is null))
        {
            memory.Keys = keys;
        }

        memory.HasUpgradeTurn = facts.HasUpgradeTurn && cluster.Version != facts.Settings.VersionOf(cluster);
        if (!memory.HasUpgradeTurn)
        {
            _steps.Turns.Release(cluster.Object.Uid);
        }
    }

    /// <summary>Finds the memory, and tells the door what the former leader and the other routers have written into the status.</summary>
    private RoundMemory Recall(HostedCluster cluster, Tenant tenant)
    {
        string lastUsed = cluster.Object.Status.Text(RouteFinder.UseField);
        if (!_memories.TryGetValue(tenant, out RoundMemory? memory))
        {
            memory = new RoundMemory { LastUsed = lastUsed };
            _memories.Add(tenant, memory);
            tenant.Door.Resume(isAwake: cluster.Object.Status.Text("phase") != Phases.Sleeping);
        }

        if (memory.LastUsed != lastUsed)
        {
            memory.LastUsed = lastUsed;
            tenant.Door.Wake();
        }

        return memory;
    }

    private async Task<ClusterFacts> ObserveAsync(HostedCluster cluster, Tenant tenant, RoundMemory memory, CancellationToken cancellation)
    {
        ClusterFacts facts = _cache.FactsOf(cluster);
        TenantOrder order = _cache.OrderFor(facts);

        // The rotation may be requested while a pod is silent, and this round then sees both.
        bool IsRotating() => _cache.Find(cluster.Object.Key) is (var now, _)
            && Math.Max(order.Generation, now.Object.Spec.Long("credentialsGeneration")) > now.Object.Status.Long("credentialsGeneration");
        Dictionary<string, Task<Outcome>> reports = [];
        foreach (KubeObject pod in _cache.PodsOf(cluster).OfType<KubeObject>())
        {
            if (tenant.Token.Length > 0 && _cache.PortOf(pod) is { } port && _cache.PortOf(pod, TenantState.EgressPort) is { } egress)
            {
                OfferEgress(cluster, tenant, pod, egress);
                reports[pod.Uid] = _tenants.AskAsync(port, tenant.Token, order, IsRotating, cancellation);
            }
        }

        Outcome[] outcomes = await Task.WhenAll(reports.Values);

        // A silent pod takes seconds, in which routers and users may have written to the Cluster.
        if (_cache.Find(cluster.Object.Key) is (var latest, var owner) && owner == tenant && latest.AwaitsKeys == cluster.AwaitsKeys)
        {
            cluster = latest;
        }

        return _cache.FactsOf(cluster) with
        {
            Reports = reports.Keys.Zip(outcomes, KeyValuePair.Create).ToImmutableDictionary(),
            HasUpgradeTurn = memory.HasUpgradeTurn,
            Setbacks = memory.Setbacks,
            LackedRoom = memory.LackedRoom,
            MayResize = memory.ResizeRefusedAt is not { } refused || _time.GetElapsedTime(refused) > ResizePause,
        };
    }

    private void OfferEgress(HostedCluster cluster, Tenant tenant, KubeObject pod, PodPort port)
    {
        bool callsOutside = cluster.HasBucket || cluster.Object.Spec.Has("nodeProvider") || cluster.Object.Spec.Has("oidc");
        bool Downloads() => cluster.From.Has("backup") && _cache.Find(cluster.Object.Key) is { Cluster.Version: "" };

        // A pod that is being deleted still uploads its last changes.
        bool NeedsEgress() => (callsOutside || Downloads()) && _cache.Get(ObjectKind.Pod, pod.Key) is { } now && now.Uid == pod.Uid
            && !PodFacts.HasEnded(now) && now.Status.Text("podIP") == pod.Status.Text("podIP");
        _ = _egress.ServeAsync(pod, port, tenant.Token, NeedsEgress, _leading);
    }

    private async Task<string> ReadEgressAsync(string space, CancellationToken cancellation)
    {
        KubeObject found = await _client.GetAsync(Resources.Namespaces, new ObjectKey("", space), cancellation);
        return found.Annotations.GetValueOrDefault(EgressRelay.Annotation, "");
    }
}
