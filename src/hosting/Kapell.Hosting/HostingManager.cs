using System.Net;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Client.Operators;
using Kapell.Client.Queues;
using Kapell.Component;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Hosting;

/// <summary>
/// The controller of the kind Cluster: gives each cluster that should be awake its pods, and tells its <see cref="Door"/> where.
/// </summary>
internal sealed class HostingManager : IReconciler<ObjectKey>, IDisposable
{
    public const string OwnerIndex = "owner";
    private const string VolumeIndex = "volume";
    private const int Workers = 128; // each may wait for a control plane that hangs
    private static readonly TimeSpan Soon = TimeSpan.FromMilliseconds(20), Shortly = TimeSpan.FromSeconds(2),
        LookEvery = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan StartsWithin = TimeSpan.FromSeconds(10), ProvisionEvery = TimeSpan.FromDays(1),
        ProvisionAwakeEvery = TimeSpan.FromMinutes(5);

    /// <summary>A cluster wakes this long before a CronJob's run, and does not fall asleep shortly before that.</summary>
    private static readonly TimeSpan WakeAhead = TimeSpan.FromSeconds(5);
    private readonly Lock _gate = new(); // guards _tenants
    private readonly Dictionary<ObjectKey, Tenant> _tenants = [];
    private readonly KubeClient _client;
    private readonly HostingSettings _settings;
    private readonly TimeProvider _time;
    private readonly ILogger _log;
    private readonly InformerFactory _informers;
    private readonly Informer _clusters, _pods;
    private readonly WorkQueue<ObjectKey> _queue;
    private readonly Provisioning _provisioning;
    private readonly TenantClient _calls;
    private readonly NodePods _nodes;
    private readonly EgressRelay _egress;
    private readonly UpgradeTurns _upgrades;
    private CancellationToken _running;

    public HostingManager(KubeClient client, HostingSettings settings, TimeProvider time, ILoggerFactory logs)
    {
        (_client, _settings, _time, _log) = (client, settings, time, logs.CreateLogger("Kapell.Hosting"));
        (_informers, _queue) = (new InformerFactory(client, time, logs), new WorkQueue<ObjectKey>(time));
        _clusters = _informers.For(HostedCluster.Resource);
        _clusters.AddIndex(VolumeIndex, static c => [$"{c.Namespace}/{new HostedCluster(c).Volume}"]);
        _clusters.AddHandler(InformerHandler.ForAll(c => _queue.Add(c.Key)));
        _pods = _informers.For(Resources.Pods, new InformerOptions { LabelSelector = HostedCluster.Label });
        _pods.AddIndex(OwnerIndex, static p => p.Metadata.Items("ownerReferences").Select(static o => o.Text("uid")));
        _pods.AddHandler(InformerHandler.ForAll(
            p => _queue.Add(new ObjectKey(p.Namespace, p.Labels.GetValueOrDefault(HostedCluster.Label, "")))));
        (_provisioning, _calls, _upgrades) = (new Provisioning(client, settings, time), new TenantClient(time), new UpgradeTurns(time));
        _nodes = new NodePods(client, _pods, _provisioning, _calls, settings);
        _egress = new EgressRelay(async (space, cancellation) =>
            (await client.GetAsync(Resources.Namespaces, new ObjectKey("", space), cancellation))
                .Annotations.GetValueOrDefault(EgressRelay.Annotation, ""), time);
    }

    public string Name => "clusters";

    public static async Task DeleteAsync(KubeClient client, KubeObject pod, CancellationToken cancellation)
    {
        try
        {
            await (pod.IsDeleting ? Task.CompletedTask
                : client.DeleteAsync(Resources.Pods, pod.Key, new DeleteOptions { PreconditionUid = pod.Uid }, cancellation));
        }
        catch (StatusException e) when (e.IsNotFound || e.IsConflict)
        {
            // The informer is about to report that.
        }
    }

    /// <param name="serve">Runs the router, once the Clusters are known.</param>
    public Task RunAsync(Func<ClusterRouter, CancellationToken, Task> serve, CancellationToken stopping) =>
        ComponentCommand.RunPartsAsync(stopping, _informers.RunAsync, async running =>
        {
            _running = running;
            await _informers.WaitForSyncAsync(running);
            ClusterRouter router = new(name => HostedCluster.KeyOf(name) is { } key ? Find(key)?.Tenant.Door : null, _settings, _time);
            await ComponentCommand.RunPartsAsync(running,
                ending => new ReconcilerHost<ObjectKey>(this, _queue, _log).RunAsync(Workers, ending), ending => serve(router, ending));
        });

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (Find(key) is not (HostedCluster cluster, Tenant tenant))
        {
            return ReconcileResult.Done; // the garbage collector deletes the pods
        }

        tenant.Set("endpoint", _settings.Endpoint);
        tenant.Set("serverName", cluster.ServerName);
        tenant.Set("volume", cluster.Volume);
        TimeSpan next;
        try
        {
            next = await StepAsync(cluster, tenant, cancellation);
            tenant.Setbacks = 0;
        }
        catch (Exception e) when (e is HostingException or StatusException { Code: 400 or 403 or 422 })
        {
            bool isPassing = e is HostingException { IsPassing: true } || e.Message.Contains("serviceaccount \"", StringComparison.Ordinal);
            tenant.Report(cluster, isPassing ? Tenant.Starting : Tenant.Failed, e.Message);
            next = isPassing ? Least(Shortly / 8 * ++tenant.Setbacks, StartsWithin) : StartsWithin;
        }

        if (!tenant.Status.SameAs(cluster.Object.ToNode()["status"]))
        {
            await _client.ApplyStatusAsync(HostedCluster.Resource, cluster.Object, tenant.Status, "kapell-hosting", cancellation);
        }

        return ReconcileResult.After(next < Soon ? Soon : next);
    }

    public void Dispose()
    {
        _queue.Dispose();
        _calls.Dispose();
    }

    private static TimeSpan Least(params TimeSpan?[] waits) => waits.Min()!.Value;

    private static bool HasData(HostedCluster cluster, Tenant tenant) => tenant.Version.Length > 0 || cluster.TakesOver;

    private IPEndPoint? PortOf(KubeObject? pod) => PodFacts.AddressOf(pod) is { } own ? _settings.Reach(own, TenantState.Port) : null;

    /// <summary>Finds a Cluster with the memory of it, and forgets one that is gone.</summary>
    private (HostedCluster Cluster, Tenant Tenant)? Find(ObjectKey key)
    {
        lock (_gate)
        {
            KubeObject? found = _clusters.Get(key) is { IsDeleting: false } live ? live : null;
            if (_tenants.TryGetValue(key, out Tenant? tenant) && tenant.Uid != found?.Uid)
            {
                _tenants.Remove(key);
                tenant.Door.SleepIfIdle(TimeSpan.Zero);
                tenant = null;
            }

            return found is null ? null
                : (new HostedCluster(found), tenant ?? (_tenants[key] = new Tenant(found, () => _queue.Add(key), _time)));
        }
    }

    /// <returns>The time until the next step.</returns>
    private async Task<TimeSpan> StepAsync(HostedCluster cluster, Tenant tenant, CancellationToken cancellation)
    {
        await _nodes.RevokeAsync(cluster, tenant, cancellation);
        KubeObject?[] pods = [.. cluster.Replicas.Select(name => _pods.Get(cluster.Named(name)))];
        Array.ForEach([.. pods.OfType<KubeObject>()], pod => Provisioning.DemandOwn(cluster, pod));
        List<string> faults = [];
        await ProvisionIfDueAsync(cluster, tenant, pods.Any(static p => p is not null), faults, cancellation);
        bool isProvisioned = faults.Count == 0;
        OfferEgress(cluster, tenant, pods);
        TenantOrder order = new([.. pods.Select(PortOf)], HasData(cluster, tenant),
            [.. _nodes.Of(tenant).Where(static p => !p.IsDeleting).Select(static p => p.Labels[TenantObjects.NodeLabel])]);
        Replica[] replicas = await Task.WhenAll(cluster.Replicas.Select((name, i) => AskAsync(tenant, name, pods[i], order, cancellation)));
        TenantState? state = await PublishAsync(cluster, tenant, replicas, faults, cancellation);
        (string version, TimeSpan? untilUpgrade) = ChooseVersion(cluster, tenant, replicas, faults);
        TimeSpan? untilJob = tenant.WakeAt - WakeAhead - _time.GetUtcNow();
        if (cluster.Object.Annotations.GetValueOrDefault(HostedCluster.SleepAnnotation, "") is var request
            && request != tenant.Status.Text("sleepRequest"))
        {
            tenant.Set("sleepRequest", request);
            tenant.Door.SleepIfIdle(request.Length > 0 ? TimeSpan.Zero : TimeSpan.MaxValue);
        }
        else if (untilJob <= TimeSpan.Zero)
        {
            tenant.Door.Wake();
        }
        else if (tenant.Version.Length > 0 && version != tenant.Version)
        {
            tenant.Door.WakeForUpgrade();
        }
        else if (state is { Nodes: [] } && isProvisioned && replicas.All(static r => r.State is { NotReady: "", Faults: "" })
            && !(untilJob < WakeAhead) && cluster.SleepAfter is { } idle
            && tenant.Door.IdleFor >= idle && await CanWakeAgainAsync(cluster, faults, cancellation)
            && (!cluster.HasBucket || await TryCopyAsync(tenant, replicas, faults, cancellation)))
        {
            tenant.Door.SleepIfIdle(idle); // not with a fault: a full store could not start again
        }

        if (!tenant.Door.IsAwake)
        {
            await Task.WhenAll(pods.OfType<KubeObject>().Select(pod => DeleteAsync(_client, pod, cancellation)));
            tenant.Report(cluster, Tenant.Sleeping, "the next connection wakes the cluster");
            return Least(_nodes.Of(tenant).Any() ? LookEvery : ProvisionEvery, untilJob, untilUpgrade);
        }

        if (isProvisioned) // or a new pod might lack its keys or its network policy
        {
            await ReplacePodsAsync(cluster, tenant, replicas, version, cancellation);
            await CreatePodsAsync(cluster, tenant, replicas, version, cancellation);
        }

        string fault = string.Join('\n', faults.Concat(Replica.RisksOf(replicas)).Where(static f => f.Length > 0).Distinct());
        if (state is not null || fault.Length > 0)
        {
            tenant.SetCondition(cluster, "Degraded", fault.Length > 0, fault.Length > 0 ? "Fault" : "NoFault", fault);
        }

        if (state is null)
        {
            bool isStarting = order.Peers.Any(static p => p is not null) && _time.GetElapsedTime(tenant.StartedAt) < StartsWithin;
            return pods.Length > 1 ? Shortly / 4 : isStarting ? Soon : Shortly;
        }

        return state.NotReady.Length > 0 || pods.Length > 1 || cluster.NodeGroups.Any(static g => !g.IsSimulated) ? Shortly
            : Least(LookEvery, untilUpgrade,
                cluster.SleepAfter - tenant.Door.IdleFor is var left && left < Shortly / 2 ? Shortly / 2 : left);
    }

    /// <summary>A provisioning error prevents a start. A running cluster only becomes Degraded, and still fails over.</summary>
    private async Task ProvisionIfDueAsync(HostedCluster cluster, Tenant tenant, bool hasPods, List<string> faults,
        CancellationToken cancellation)
    {
        TimeSpan every = !tenant.Door.IsAwake ? ProvisionEvery : hasPods ? ProvisionAwakeEvery : TimeSpan.Zero;
        if (tenant.Provisioned is { } last && _time.GetElapsedTime(last.At) < every)
        {
            return;
        }

        try
        {
            tenant.Provisioned = (await _provisioning.EnsureAsync(cluster, HasData(cluster, tenant), cancellation), _time.GetTimestamp());
        }
        catch (Exception e) when (e is HostingException or StatusException && hasPods && tenant.Provisioned is not null)
        {
            faults.Add(e.Message);
        }
    }

    private void OfferEgress(HostedCluster cluster, Tenant tenant, KubeObject?[] pods)
    {
        bool IsNeeded() => cluster.HasBucket || cluster.Object.Spec.Has("nodeProvider")
            || (cluster.From.Has("backup") && _clusters.Get(cluster.Object.Key)?.Status.Has("version") == false);
        foreach (KubeObject pod in pods.OfType<KubeObject>().Where(p => IsNeeded() && PodFacts.AddressOf(p) is not null))
        {
            // A pod that is being deleted still uploads its last changes.
            bool Runs() => IsNeeded() && _pods.Get(pod.Key) is { } now && now.Uid == pod.Uid && !PodFacts.HasEnded(now)
                && now.Status.Text("podIP") == pod.Status.Text("podIP");
            _ = _egress.ServeAsync(pod, _settings.Reach(PodFacts.AddressOf(pod)!, TenantState.EgressPort),
                tenant.Provisioned!.Value.Keys.Token, Runs, _running);
        }
    }

    /// <summary>A deleted claim lasts only as long as its pod, so a sleep would destroy the store and its backups.</summary>
    private async Task<bool> CanWakeAgainAsync(HostedCluster cluster, List<string> faults, CancellationToken cancellation)
    {
        try
        {
            await _provisioning.DemandLastingAsync(cluster, cancellation);
            return true;
        }
        catch (HostingException e)
        {
            faults.Add(e.Message);
            return false;
        }
    }

    private async Task<bool> TryCopyAsync(Tenant tenant, Replica[] replicas, List<string> faults, CancellationToken cancellation)
    {
        try
        {
            await _calls.CallAsync(PortOf(replicas.First(static r => r.IsActive).Pod)!, tenant.Provisioned!.Value.Keys.Token,
                TenantState.CopyPath, [], cancellation);
            return true;
        }
        catch (HostingException e)
        {
            faults.Add("bucket: " + e.Message);
            return false;
        }
    }

    /// <summary>Deletes the pods that have ended, and at most one that is outdated.</summary>
    private async Task ReplacePodsAsync(HostedCluster cluster, Tenant tenant, Replica[] replicas, string version,
        CancellationToken cancellation)
    {
        string hash = new TenantObjects(cluster, _settings).SettingsHash;
        await Task.WhenAll(replicas.Select(static r => r.Pod).OfType<KubeObject>().Where(PodFacts.HasEnded)
            .Select(pod => DeleteAsync(_client, pod, cancellation)));
        if (Replica.NextToReplace(replicas, r => r.Version != version
            || r.Pod!.Annotations.GetValueOrDefault(TenantObjects.SettingsAnnotation) != hash) is { Pod: { } outdated } next)
        {
            await DeleteAsync(_client, outdated, cancellation);
            tenant.Replaced = outdated.Uid;
            if (next.IsActive)
            {
                tenant.Door.Serve(null);
                tenant.Report(cluster, Tenant.Starting, $"the pod {next.Name} stops");
            }
        }
    }

    /// <summary>Creates the missing pods. One replica's obstacle becomes its <see cref="Replica.Why"/>, and stops no other.</summary>
    private async Task CreatePodsAsync(HostedCluster cluster, Tenant tenant, Replica[] replicas, string version,
        CancellationToken cancellation)
    {
        (bool hasData, int refused) = (HasData(cluster, tenant), 0);
        bool mayBeEmpty = !hasData || replicas.Any(static r => r.Why.Length == 0);
        foreach ((int number, Replica replica) in replicas.Index().Where(static r => r.Item.Pod is null))
        {
            await (hasData || number > 0 || cluster.Source.Length == 0 ? Task.CompletedTask : BackUpSourceAsync(cluster, cancellation));
            try
            {
                await _provisioning.EnsureClaimAsync(cluster, replica.Name, mayBeEmpty, cancellation);
                Provisioning.DemandOwn(cluster, await _provisioning.FindOrCreateAsync(Resources.Pods, cluster.Named(replica.Name), () =>
                    new TenantObjects(cluster, _settings).Pod(number, version, tenant.Provisioned!.Value.Keys.User, hasData),
                    cancellation));
                tenant.StartedAt = _time.GetTimestamp();
            }
            catch (Exception e) when (e is HostingException or StatusException && hasData && refused < replicas.Length / 2)
            {
                (replicas[number], refused) = (replica with { Why = e.Message }, refused + 1);
            }
        }
    }

    /// <returns>The version to run now, and the time until another one may have its window or its turn.</returns>
    private (string Version, TimeSpan? UntilUpgrade) ChooseVersion(HostedCluster cluster, Tenant tenant, Replica[] replicas,
        List<string> faults)
    {
        string wanted = cluster.Object.Spec.Text("version") is { Length: > 0 } named ? named : _settings.Version;
        try
        {
            TimeSpan wait = cluster.UntilWindow(_time.GetUtcNow());
            if (tenant.Version == wanted)
            {
                _upgrades.Release(tenant.Uid);
                tenant.IsUpgrading = false;
            }

            // An upgrade outlasts its window: the new version may have changed the data already.
            if (replicas.Any(r => r.Version == wanted) || tenant.Version.Length == 0 || tenant.Version == wanted)
            {
                return (wanted, null);
            }

            // Only a cluster that runs or sleeps at its last version waits for a turn. Any other would go back to that version meanwhile.
            tenant.IsUpgrading = tenant.IsUpgrading || (wait == TimeSpan.Zero
                && (replicas.Any(r => r.Pod is not null && r.Version != tenant.Version)
                    || (tenant.Door.IsAwake && replicas.All(static r => r.Pod is null)) || _upgrades.TryTake(tenant.Uid)));
            return wait > TimeSpan.Zero ? (tenant.Version, wait) : tenant.IsUpgrading ? (wanted, null) : (tenant.Version, 2 * Shortly);
        }
        catch (HostingException e) when (tenant.Version.Length > 0)
        {
            faults.Add(e.Message); // a mistake in the window must not keep the cluster asleep
            return (tenant.Version, null);
        }
    }

    private async Task<Replica> AskAsync(Tenant tenant, string name, KubeObject? pod, TenantOrder order, CancellationToken cancellation)
    {
        bool stops = pod is not null && (pod.IsDeleting || pod.Uid == tenant.Replaced);
        string why = $"the pod {name} {(stops ? "stops" : "starts")}";
        try
        {
            if (tenant.Door.IsAwake && !stops && PortOf(pod) is { } port)
            {
                TenantState state = TenantState.Read(await _calls.CallAsync(port, tenant.Provisioned!.Value.Keys.Token,
                    TenantState.StatePath, order.ToJson(), cancellation));
                return new Replica(name, pod, state, state.NotReady);
            }
        }
        catch (HostingException e)
        {
            why = _time.GetElapsedTime(tenant.StartedAt) < StartsWithin ? why : e.Message;
        }

        return new Replica(name, pod, null, pod is null || stops ? why : PodFacts.FaultOf(pod) ?? PodFacts.Unschedulable(pod) ?? why);
    }

    /// <summary>Passes the active replica's state on to the door, the status and the nodes' pods.</summary>
    /// <returns>Null if no active replica answers.</returns>
    private async Task<TenantState?> PublishAsync(HostedCluster cluster, Tenant tenant, Replica[] replicas, List<string> faults,
        CancellationToken cancellation)
    {
        if (replicas.Where(static r => r.IsActive).MinBy(static r => r.Why.Length) is not { State: { } state } active)
        {
            // A control plane that is only slow keeps its clients; the router reports a closed port.
            IPAddress? served = tenant.Door.Address is { IsCompleted: true } open ? await open : null;
            tenant.Door.Serve(replicas.Any(r => Equals(PodFacts.AddressOf(r.Pod), served)) ? served : null);
            int spare = HasData(cluster, tenant) ? replicas.Length / 2 : 0;
            tenant.Report(cluster, replicas.Count(static r => r.IsBroken) > spare ? Tenant.Failed : Tenant.Starting, string.Join('\n',
                replicas.Select(static r => r.Why).Where(static w => w.Length > 0).Distinct().DefaultIfEmpty("a replica takes over")));
            return null;
        }

        tenant.Door.Serve(PodFacts.AddressOf(active.Pod));
        if (active.Version.Length > 0
            && (tenant.Version.Length == 0 || replicas.All(r => r.State is not null && r.Version == active.Version)))
        {
            tenant.Set("version", active.Version);
        }

        tenant.Set("lastBackup", state.LastBackup);
        tenant.Set("wakeAt", state.NotReady.Length == 0 ? state.WakeAt : tenant.Status.Text("wakeAt"));
        tenant.Report(cluster, state.NotReady.Length == 0 ? Tenant.Ready : Tenant.Failed, state.NotReady);
        faults.AddRange(replicas.Select(static r => r.State?.Faults ?? ""));
        try
        {
            faults.Add(await _nodes.FollowAsync(cluster, tenant, PortOf(active.Pod)!, state, cancellation) ?? "");
        }
        catch (Exception e) when (e is HostingException or StatusException)
        {
            faults.Add("nodes: " + e.Message);
        }

        return state;
    }

    /// <summary>
    /// Wakes the cluster that is to be copied, if it still exists, so that its backups hold all that it has acknowledged.
    /// </summary>
    private async Task BackUpSourceAsync(HostedCluster cluster, CancellationToken cancellation)
    {
        KubeObject[] users = [.. _clusters.Store.ByIndex(VolumeIndex, $"{cluster.Object.Namespace}/{cluster.Source}")];
        if (users.Length == 0 && !cluster.From.Has("at") && (await _provisioning.ReadSourceAsync(cluster, cancellation)).Replicas > 1)
        {
            throw new HostingException($"the backups of {cluster.Source} may lack the last writes; restore its Cluster, or name a moment");
        }

        foreach (KubeObject user in users)
        {
            if (Find(user.Key) is (_, Tenant source) && !(cluster.From.Has("at") && user.Status.Text("phase") == Tenant.Failed))
            {
                source.Door.Wake();
                if (!await source.Forks.WaitAsync(0, cancellation))
                {
                    throw new HostingException($"the Cluster {user.Name} saves its newest changes for other forks") { IsPassing = true };
                }

                try
                {
                    await source.Door.Address.WaitAsync(StartsWithin, _time, cancellation);
                    IPEndPoint first = PortOf(_pods.Get(cluster.Named(cluster.Source)))
                        ?? throw new HostingException($"the pod {cluster.Source} does not run");
                    await _calls.CallAsync(first, source.Provisioned!.Value.Keys.Token, TenantState.BackupPath, [], cancellation);
                }
                catch (Exception e) when (e is TimeoutException or HostingException)
                {
                    throw new HostingException($"the Cluster {user.Name} has not saved its newest changes yet; see its status"
                        + (e is HostingException ? $": {e.Message}" : ""))
                    { IsPassing = true };
                }
                finally
                {
                    source.Forks.Release();
                }
            }
        }

        if (_pods.Get(cluster.Named(cluster.Source)) is { } last && users.Length == 0)
        {
            throw new HostingException($"the pod {last.Name} of the deleted Cluster still saves its last changes") { IsPassing = true };
        }
    }
}
