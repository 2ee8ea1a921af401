using System.Net;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Client.Operators;
using Kapell.Client.Queues;
using Kapell.Component;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Cluster.Hosting;

/// <summary>
/// The controller of the kind Cluster: gives each cluster that should be awake one pod, and tells its <see cref="Door"/> where.
/// </summary>
internal sealed class HostingManager : IReconciler<ObjectKey>, IDisposable
{
    public const string OwnerIndex = "owner";
    private const string VolumeIndex = "volume";
    private const int Workers = 128; // each may wait for a control plane that hangs
    private static readonly TimeSpan Soon = TimeSpan.FromMilliseconds(20), Shortly = TimeSpan.FromSeconds(2),
        LookEvery = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan StartsWithin = TimeSpan.FromSeconds(10), ProvisionEvery = TimeSpan.FromDays(1);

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
        (_provisioning, _calls) = (new Provisioning(client, settings, time), new TenantClient(settings.Ports.State, time));
        _nodes = new NodePods(client, _pods, _provisioning, _calls, settings);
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
            await _informers.WaitForSyncAsync(running);
            ClusterRouter router = new(name => HostedCluster.KeyOf(name) is { } key ? Find(key)?.Tenant.Door : null, _settings.Ports.Api,
                _time);
            await await Task.WhenAny(new ReconcilerHost<ObjectKey>(this, _queue, _log).RunAsync(Workers, running), serve(router, running));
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
        }
        catch (Exception e) when (e is HostingException or StatusException { Code: 400 or 403 or 422 })
        {
            bool isPassing = e is HostingException { IsPassing: true } || e.Message.Contains("serviceaccount \"", StringComparison.Ordinal);
            tenant.Report(cluster, isPassing ? Tenant.Starting : Tenant.Failed, e.Message);
            next = isPassing ? Shortly / 4 : StartsWithin;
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
        KubeObject? pod = _pods.Get(cluster.Named(cluster.Volume));
        bool hasData = tenant.Version.Length > 0 || cluster.TakesOver;
        if (pod is not null)
        {
            Provisioning.DemandOwn(cluster, pod);
        }

        if (tenant.Provisioned is not { } last || _time.GetElapsedTime(last.At) > ProvisionEvery || (pod is null && tenant.Door.IsAwake))
        {
            tenant.Provisioned = (await _provisioning.EnsureAsync(cluster, hasData, cancellation), _time.GetTimestamp());
        }

        TenantState? state = await LookAsync(cluster, tenant, pod, cancellation);
        (string version, TimeSpan? untilUpgrade) = ChooseVersion(cluster, tenant, pod);
        TimeSpan? untilJob = tenant.WakeAt - WakeAhead - _time.GetUtcNow();
        bool isDue = untilJob <= TimeSpan.Zero || (tenant.Version.Length > 0 && version != tenant.Version);
        if (cluster.Object.Annotations.GetValueOrDefault(HostedCluster.SleepAnnotation, "") is var request
            && request != tenant.Status.Text("sleepRequest"))
        {
            tenant.Set("sleepRequest", request);
            tenant.Door.SleepIfIdle(request.Length > 0 ? TimeSpan.Zero : TimeSpan.MaxValue);
        }
        else if (isDue)
        {
            tenant.Door.Wake();
        }
        else if (state is { NotReady: "", Faults: "", Nodes: [] } && !(untilJob < WakeAhead) && cluster.SleepAfter is { } idle)
        {
            tenant.Door.SleepIfIdle(idle); // not with a fault: a full store could not start again
        }

        TenantObjects objects = new(cluster, _settings);
        if (pod is not null && (!tenant.Door.IsAwake || pod.IsDeleting || PodFacts.HasEnded(pod)
            || pod.Annotations.GetValueOrDefault(TenantObjects.VersionAnnotation) != version
            || pod.Annotations.GetValueOrDefault(TenantObjects.SettingsAnnotation) != objects.SettingsHash))
        {
            tenant.Door.Serve(null);
            tenant.Report(cluster, tenant.Door.IsAwake ? Tenant.Starting : Tenant.Sleeping, $"the pod {pod.Name} stops");
            await DeleteAsync(_client, pod, cancellation);
            return LookEvery;
        }

        if (!tenant.Door.IsAwake)
        {
            tenant.Report(cluster, Tenant.Sleeping, "the next connection wakes the cluster");
            return Least(ProvisionEvery, untilJob, untilUpgrade);
        }

        if (pod is null)
        {
            await (hasData || cluster.Source.Length == 0 ? Task.CompletedTask : BackUpSourceAsync(cluster, cancellation));
            Provisioning.DemandOwn(cluster, await _provisioning.FindOrCreateAsync(Resources.Pods, cluster.Named(cluster.Volume),
                () => objects.Pod(version, tenant.Provisioned!.Value.Keys.User, hasData), cancellation));
            tenant.StartedAt = _time.GetTimestamp();
        }

        return state is null ? (PodFacts.AddressOf(pod) is not null && _time.GetElapsedTime(tenant.StartedAt) < StartsWithin ? Soon
            : Shortly)
            : state.NotReady.Length > 0 || cluster.NodeGroups.Any(static g => !g.IsSimulated) ? Shortly
            : Least(LookEvery, untilUpgrade,
                cluster.SleepAfter - tenant.Door.IdleFor is var left && left < Shortly / 2 ? Shortly / 2 : left);
    }

    /// <returns>The version to run now, and the time until the window opens for another one.</returns>
    private (string Version, TimeSpan? UntilUpgrade) ChooseVersion(HostedCluster cluster, Tenant tenant, KubeObject? pod)
    {
        string wanted = cluster.Object.Spec.Text("version") is { Length: > 0 } named ? named : _settings.Version;
        try
        {
            TimeSpan wait = cluster.UntilWindow(_time.GetUtcNow());

            // An upgrade outlasts its window: the new version may have changed the data already.
            bool hasBegun = pod?.Annotations.GetValueOrDefault(TenantObjects.VersionAnnotation) == wanted;
            return wait == TimeSpan.Zero || hasBegun || tenant.Version.Length == 0 || tenant.Version == wanted ? (wanted, null)
                : (tenant.Version, wait);
        }
        catch (HostingException e) when (tenant.Version.Length > 0)
        {
            tenant.SetCondition(cluster, "Degraded", true, "Fault", e.Message); // a mistake in the window must not keep the cluster asleep
            return (tenant.Version, null);
        }
    }

    /// <summary>Asks the control plane for its state, and passes that on to the door, the status and the nodes' pods.</summary>
    /// <returns>Null if it does not answer.</returns>
    private async Task<TenantState?> LookAsync(HostedCluster cluster, Tenant tenant, KubeObject? pod, CancellationToken cancellation)
    {
        IPAddress? address = tenant.Door.IsAwake && PodFacts.AddressOf(pod) is { } own ? _settings.Reach(own) : null;
        (TenantState? state, string why) = (null, "the pod starts");
        try
        {
            state = address is null ? null
                : TenantState.Read(await _calls.CallAsync(address, tenant.Provisioned!.Value.Keys.Token, TenantState.StatePath,
                    cancellation));
        }
        catch (HostingException e)
        {
            why = _time.GetElapsedTime(tenant.StartedAt) < StartsWithin ? why : e.Message;
        }

        if (state is null)
        {
            // A control plane that is only slow keeps its clients; the router reports a closed port.
            tenant.Door.Serve(address is not null && tenant.Door.Address.IsCompleted ? address : null);
            string? fault = pod is null ? null : PodFacts.FaultOf(pod);
            tenant.Report(cluster, fault is null ? Tenant.Starting : Tenant.Failed,
                fault ?? (pod is null ? null : PodFacts.Unschedulable(pod)) ?? why);
            return null;
        }

        tenant.Door.Serve(address);
        tenant.Set("version", pod!.Annotations.GetValueOrDefault(TenantObjects.VersionAnnotation, _settings.Version));
        tenant.Set("lastBackup", state.LastBackup);
        tenant.Report(cluster, state.NotReady.Length == 0 ? Tenant.Ready : Tenant.Failed, state.NotReady);
        string faults = state.Faults;
        try
        {
            tenant.Set("wakeAt", state.NotReady.Length == 0 ? state.WakeAt : tenant.Status.Text("wakeAt"));
            faults += "\n" + await _nodes.FollowAsync(cluster, tenant, address!, state, cancellation);
        }
        catch (Exception e) when (e is HostingException or StatusException)
        {
            faults += "\nnodes: " + e.Message;
        }

        tenant.SetCondition(cluster, "Degraded", faults.Trim().Length > 0, faults.Trim().Length > 0 ? "Fault" : "NoFault", faults);
        return state;
    }

    /// <summary>
    /// Wakes the cluster that is to be copied, if it still exists, so that its backups hold all that it has acknowledged.
    /// </summary>
    private async Task BackUpSourceAsync(HostedCluster cluster, CancellationToken cancellation)
    {
        foreach (KubeObject user in _clusters.Store.ByIndex(VolumeIndex, $"{cluster.Object.Namespace}/{cluster.Source}"))
        {
            if (Find(user.Key) is (_, Tenant source) && !(cluster.From.Has("at") && user.Status.Text("phase") == Tenant.Failed))
            {
                source.Door.Wake();
                try
                {
                    IPAddress address = await source.Door.Address.WaitAsync(StartsWithin, _time, cancellation);
                    await _calls.CallAsync(address, source.Provisioned!.Value.Keys.Token, TenantState.BackupPath, cancellation);
                }
                catch (Exception e) when (e is TimeoutException or HostingException)
                {
                    throw new HostingException($"the Cluster {user.Name} has not saved its newest changes yet; see its status"
                        + (e is HostingException ? $": {e.Message}" : ""))
                    { IsPassing = true };
                }
            }
        }

        if (_pods.Get(cluster.Named(cluster.Source)) is { } last
            && _clusters.Store.ByIndex(VolumeIndex, $"{last.Namespace}/{last.Name}").Count == 0)
        {
            throw new HostingException($"the pod {last.Name} of the deleted Cluster still saves its last changes") { IsPassing = true };
        }
    }
}
