using System.Threading.Channels;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Machinery;
using Kapell.Scheduler.Cache;
using Kapell.Scheduler.Extenders;
using Kapell.Scheduler.Framework;
using Kapell.Scheduler.Groups;
using Kapell.Scheduler.Queue;
using Microsoft.Extensions.Logging;

namespace Kapell.Scheduler;

/// <summary>
/// The scheduler's main loop, which owns the cache and the queue and receives all changes through a bounded inbox. A bounded number of
/// bindings run concurrently and report their results to the inbox. All reads and writes go through the API server.
/// </summary>
internal sealed class SchedulerLoop(
    PluginSources sources, IReadOnlyDictionary<string, PodProfile> profiles, Promises promises, SchedulingQueue queue,
    ExtenderSet extenders, ILogger log) : IDisposable
{
    private const int BindingsMax = 128; // concurrent bindings, to hide the latency of a busy API server

    /// <summary>The inbox capacity. At startup every pod and node is posted, and Kubernetes supports up to 150,000 pods.</summary>
    private const int ChangesMax = 1_000_000;
    private static readonly TimeSpan IdleMax = TimeSpan.FromMinutes(1);
    private readonly SchedulerCache _cache = sources.Cache;
    private readonly PodBinder _binder = new(sources.Client, extenders);
    private readonly PodStatusWriter _status = new(sources.Client, sources.Time);
    private readonly Channel<Action> _inbox = Channel.CreateBounded<Action>(
        new BoundedChannelOptions(ChangesMax) { SingleReader = true, FullMode = BoundedChannelFullMode.Wait });
    private readonly SemaphoreSlim _bindings = new(BindingsMax);
    private readonly HashSet<Task> _underWay = [];
    private readonly GroupStatusWriter _groupStatus = new(sources.Client, sources.PodGroups, sources.Time);
    private PodGroups? _groups; // created for the first pod of a group, so that clusters without groups do no extra work
    private CancellationToken _running;

    private DateTimeOffset Now => sources.Time.GetUtcNow();

    public async Task RunAsync(CancellationToken stopping)
    {
        InformerFactory informers = sources.Informers;
        _ = informers.For(Resources.PodDisruptionBudgets);
        informers.For(Resources.Nodes).AddHandler(new InformerHandler
        {
            OnAdded = node => Post(() => NodeSeen(node)),
            OnUpdated = (_, node) => Post(() => NodeSeen(node)),
            OnDeleted = node => Post(() =>
            {
                _cache.RemoveNode(node.Name);
                queue.Notice(new ClusterChange(), Now); // removing a topology domain can satisfy a spread constraint
            }),
        });
        informers.For(Resources.Pods).AddHandler(new InformerHandler
        {
            OnAdded = pod => Post(() => PodSeen(null, pod)),
            OnUpdated = (old, pod) => Post(() =>
            {
                if (old.Status.Has("nominatedNodeName") && !pod.Status.Has("nominatedNodeName"))
                {
                    Withdraw(pod.Uid);
                }

                PodSeen(old, pod);
            }),
            OnDeleted = pod => Post(() =>
            {
                PodGone(pod.Uid);
                if (_groups is not null && PodInfo.GroupOf(pod) is { } group)
                {
                    _groups.PodGone(group, pod.Uid, Now);
                }
            }),
        });
        foreach (GroupVersionResource resource in sources.Awaited)
        {
            ClusterChange change = new() { Resource = resource };
            informers.For(resource).AddHandler(InformerHandler.ForAll(_ => Post(() => queue.Notice(change, Now))));
        }

        using CancellationTokenSource own = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        _running = own.Token;
        OptionalInformer[] optional = sources.HasDevices ? [sources.CsiDrivers, sources.TaintRules] : [sources.CsiDrivers];
        foreach (OptionalInformer informer in optional)
        {
            ClusterChange change = new() { Resource = informer.Resource };
            Start(FollowAsync(informer, InformerHandler.ForAll(_ => Post(() => queue.Notice(change, Now)))));
        }

        Task feeding = informers.RunAsync(own.Token);
        try
        {
            await informers.WaitForSyncAsync(own.Token);
            while (!own.IsCancellationRequested)
            {
                await StepAsync(own.Token);
            }
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            // Normal shutdown.
        }
        finally
        {
            await own.CancelAsync();
            await Task.WhenAll([feeding, .. _underWay]);
        }
    }

    public void Dispose() => _bindings.Dispose();

    /// <summary>
    /// Queues a change for the loop. Informer handlers call it, so it never blocks; the inbox is sized for a whole cluster.
    /// </summary>
    private void Post(Action change)
    {
        if (!_inbox.Writer.TryWrite(change))
        {
            throw new InvalidOperationException("the scheduler's inbox is full: the loop does not keep up with the watch");
        }
    }

    private async Task FollowAsync(OptionalInformer informer, InformerHandler handler)
    {
        try
        {
            await informer.FollowAsync(handler, _running);
        }
        catch (OperationCanceledException) when (_running.IsCancellationRequested)
        {
            // Normal shutdown.
        }
    }

    private PodGroups StartGroups()
    {
        PodGroups groups = new(sources.PodGroups, _cache, queue, _groupStatus,
            p => profiles.GetValueOrDefault(p.SchedulerName)?.KeepsGangs == true);
        Start(_groupStatus.RunAsync(log, _running));
        Start(FollowAsync(sources.PodGroups, new InformerHandler
        {
            OnAdded = group => Post(() => groups.GroupSeen(group.Key, Now)),
            OnUpdated = (old, group) =>
            {
                if (!RawJson.Same(old.Spec, group.Spec))
                {
                    Post(() => groups.GroupSeen(group.Key, Now));
                }
            },
        }));
        return groups;
    }

    private async Task StepAsync(CancellationToken stopping)
    {
        while (_inbox.Reader.TryRead(out Action? change))
        {
            Guarded("a change", change);
        }

        _underWay.RemoveWhere(t => t.IsCompleted);
        PodInfo? pod = queue.Pop(Now);
        SchedulerMeters.QueueIs(queue.Pending);
        if (pod is not null)
        {
            await _bindings.WaitAsync(stopping);
            try
            {
                await PlaceAsync(profiles[pod.SchedulerName], pod, stopping);
            }
            catch (Exception e) when (!stopping.IsCancellationRequested)
            {
                // Retry this pod with back-off, and continue with the others.
                Broke(e, pod.Key.ToString());
                _bindings.Release();
                queue.PutBack(pod.Uid, retry: true, Now);
            }

            return;
        }

        DateTimeOffset now = Now;
        TimeSpan idle = queue.NextDue() is { } next && next - now < IdleMax ? next - now : IdleMax;
        using CancellationTokenSource due = new(Waits.ForTimer(idle), sources.Time);
        using CancellationTokenSource wait = CancellationTokenSource.CreateLinkedTokenSource(stopping, due.Token);
        try
        {
            await _inbox.Reader.WaitToReadAsync(wait.Token);
        }
        catch (OperationCanceledException) when (!stopping.IsCancellationRequested)
        {
            // The idle timer expired: a queued pod may be due.
        }
    }

    private void NodeSeen(KubeObject node)
    {
        KubeObject? before = _cache.Node(node.Name)?.Node;
        _cache.SetNode(node);
        if (before is null || ChangedForScheduling(before, node))
        {
            queue.Notice(new ClusterChange { Node = _cache.Node(node.Name) }, Now);
        }
    }

    /// <summary>True if a node update affects scheduling. Heartbeats change only conditions and must not requeue pending pods.</summary>
    private static bool ChangedForScheduling(KubeObject a, KubeObject b) => !RawJson.Same(a.Spec, b.Spec)
        || !RawJson.Same(a.Status.Get("allocatable"), b.Status.Get("allocatable"))
        || !RawJson.Same(a.Metadata.Get("labels"), b.Metadata.Get("labels"))
        || !RawJson.Same(a.Status.Get("declaredFeatures"), b.Status.Get("declaredFeatures"));

    /// <param name="old">The previous state; null for a new pod.</param>
    /// <param name="pod">The current state.</param>
    private void PodSeen(KubeObject? old, KubeObject pod)
    {
        PodInfo info = new(pod);
        if (info.Group is { } group)
        {
            (_groups ??= StartGroups()).PodSeen(group, info, Now);
        }

        if (info.IsTerminal)
        {
            PodGone(pod.Uid);
        }
        else if (info.NodeName.Length > 0)
        {
            queue.Remove(pod.Uid);
            Withdraw(pod.Uid);
            PodInfo? before = _cache.Find(pod.Uid);
            _cache.SetPod(info);
            NoticePlaced(old, before, info);
        }
        else if (!profiles.TryGetValue(info.SchedulerName, out PodProfile? profile) || _cache.Contains(pod.Uid))
        {
            return; // the pod belongs to another scheduler, or is assumed and being bound
        }
        else if (pod.IsDeleting || (info.IsGated && profile.KeepsGated))
        {
            queue.Remove(pod.Uid);
            Withdraw(pod.Uid);
        }
        else
        {
            if (info.NominatedNode is { Length: > 0 } node)
            {
                promises.Set(info.On(node));
            }

            queue.AddOrUpdate(info, Now);
        }
    }

    /// <summary>
    /// Retries unschedulable pods: a scheduled or relabeled pod can satisfy their affinity, and a resized one frees resources. Other status
    /// updates are ignored.
    /// </summary>
    /// <param name="old">The previous state from the watch; null for a new pod.</param>
    /// <param name="before">The pod's previous cache entry, which may be an assumed pod.</param>
    /// <param name="pod">The current state.</param>
    private void NoticePlaced(KubeObject? old, PodInfo? before, PodInfo pod)
    {
        if (old is null || before is null || old.Spec.Text("nodeName").Length == 0)
        {
            queue.Notice(new ClusterChange { Placed = pod }, Now);
        }
        else if (old.IsDeleting != pod.Object.IsDeleting || !old.Labels.SequenceEqual(pod.Object.Labels)
            || pod.Requests.MilliCpu < before.Requests.MilliCpu || pod.Requests.Memory < before.Requests.Memory)
        {
            queue.Notice(new ClusterChange { Placed = pod }, Now);
            queue.Notice(new ClusterChange { Gone = before }, Now);
        }
    }

    /// <summary>Removes a pod's nomination, and retries the pods that could use the freed resources.</summary>
    private void Withdraw(string uid)
    {
        if (promises.Remove(uid) is { } pod)
        {
            queue.Notice(new ClusterChange { Gone = pod }, Now);
        }
    }

    private void PodGone(string uid)
    {
        queue.Remove(uid);
        Withdraw(uid);
        if (_cache.Find(uid) is { } pod)
        {
            _cache.RemovePod(uid);
            queue.Notice(new ClusterChange { Gone = pod }, Now);
        }
    }

    /// <summary>Runs a step, and logs and counts any exception, so that one bad object cannot stop the loop.</summary>
    private void Guarded(string what, Action step)
    {
        try
        {
            step();
        }
        catch (Exception e)
        {
            Broke(e, what);
        }
    }

    private void Broke(Exception e, string what)
    {
        Failures.Count("scheduler");
        Log.Broke(log, e, what);
    }

    /// <summary>
    /// Runs one scheduling cycle. The caller holds a slot of <see cref="_bindings"/>, which the binding or status update releases when it
    /// completes.
    /// </summary>
    private async Task PlaceAsync(PodProfile profile, PodInfo pod, CancellationToken stopping)
    {
        Placement placement;
        long began = sources.Time.GetTimestamp();
        Action<string> tried = Attempt(pod, began);
        if (pod.Group is { } group && profile.KeepsGangs)
        {
            GroupTurn turn = _groups!.TurnOf(group, pod);
            if (turn.Obstacle is { } why)
            {
                tried("unschedulable");
                Withdraw(pod.Uid);
                _groups.Refused(group, why);
                queue.PutBack(pod.Uid, retry: false, Now, GroupHint.Only);
                Start(RefuseAsync(profile, pod, why, null, stopping));
                return;
            }

            if (turn.Gang.Count > 0)
            {
                await PlaceGangAsync(profile, group, turn, began, stopping);
                _bindings.Release(); // each pod of the gang has acquired its own binding slot
                return;
            }
        }

        Candidates candidates = profile.Algorithm.Find(pod, _cache.Nodes);
        bool onlyFilters = candidates.Fitting.Count == 0; // extenders have no queueing hints
        try
        {
            await extenders.FilterAsync(pod, candidates, stopping);
            placement = profile.Algorithm.Choose(pod, candidates, await extenders.PrioritizeAsync(pod, candidates.Fitting, stopping));
        }
        catch (ExtenderException e)
        {
            tried("error");
            queue.PutBack(pod.Uid, retry: true, Now);
            Start(RefuseAsync(profile, pod, e.Message, null, stopping));
            return;
        }

        SchedulerMeters.AlgorithmRan(sources.Time.GetElapsedTime(began));
        if (placement.NodeName is { } node)
        {
            foreach (IReservePlugin plugin in profile.Reserves)
            {
                plugin.Reserve(pod, node);
            }

            promises.Remove(pod.Uid);
            _cache.Assume(pod.On(node));
            Start(BindAsync(profile, pod, node, tried, stopping));
            return;
        }

        tried("unschedulable");
        if (pod.Group is { } key && profile.KeepsGangs)
        {
            _groups!.Refused(key, placement.Message);
        }

        PreemptionPlan? plan = PlanFor(profile, pod, candidates);
        // With preemption, any change retries the pod, including the deletion of its victims.
        queue.PutBack(pod.Uid, retry: false, Now, onlyFilters && plan is null ? candidates.Refusers : null);
        Start(RefuseAsync(profile, pod, placement.Message, plan, stopping));
    }

    /// <summary>Returns the callback that records the result of a pod's scheduling attempt in the metrics.</summary>
    private Action<string> Attempt(PodInfo pod, long began)
    {
        (int attempts, DateTimeOffset queued) = queue.HistoryOf(pod.Uid);
        return result =>
        {
            SchedulerMeters.Attempted(pod.SchedulerName, result, sources.Time.GetElapsedTime(began));
            if (result == "scheduled")
            {
                SchedulerMeters.Bound(attempts, Now - queued);
            }
        };
    }

    /// <summary>Runs one scheduling cycle for all pending pods of a gang: enough of them are bound, or none.</summary>
    private async Task PlaceGangAsync(PodProfile profile, ObjectKey group, GroupTurn turn, long began, CancellationToken stopping)
    {
        foreach (PodInfo pod in turn.Gang.Where(p => queue.IsWaiting(p.Uid)))
        {
            queue.Take(pod.Uid);
        }

        Dictionary<string, string> nodes = [];
        Dictionary<string, PreemptionPlan> plans = [];
        string why = "";
        bool failed = false;
        try
        {
            using GangPlacement gang = new(profile, turn.Gang, turn.Needed, _cache, promises, extenders);
            if (await gang.PlaceAsync(stopping))
            {
                nodes = gang.Placed.ToDictionary(static p => p.Pod.Uid, static p => p.Node);
                gang.Commit();
            }
            else
            {
                why = $"pod group \"{group.Name}\" needs nodes for {turn.Needed} pods at once, and only {gang.Placed.Count} would fit; "
                    + $"for the next one, {gang.Refusal}";
                plans = await gang.PreemptAsync(sources.Informers.For(Resources.PodDisruptionBudgets).List(), stopping);
            }
        }
        catch (Exception e) when (!stopping.IsCancellationRequested)
        {
            (why, failed) = (e.Message, true);
            if (e is not ExtenderException)
            {
                Broke(e, "pod group " + group);
            }
        }

        if (nodes.Count == 0)
        {
            _groups!.Refused(group, why);
        }

        if (plans.Count == 0 && turn.Gang.Any(static p => p.NominatedNode.Length > 0))
        {
            queue.Notice(new ClusterChange(), Now); // the resources that the nominations held are free again
        }

        HashSet<string> victims = []; // a pod of a group that is preempted as a whole can be in several plans
        foreach (PodInfo pod in turn.Gang)
        {
            Action<string> tried = Attempt(pod, began);
            if (nodes.TryGetValue(pod.Uid, out string? node))
            {
                await _bindings.WaitAsync(stopping);
                Start(BindAsync(profile, pod, node, tried, stopping));
                continue;
            }

            // A pod that is left over from a placed gang is retried alone, and may then preempt.
            tried(failed ? "error" : "unschedulable");
            queue.PutBack(pod.Uid, retry: failed || nodes.Count > 0, Now);
            if (nodes.Count == 0)
            {
                PreemptionPlan? plan = plans.TryGetValue(pod.Uid, out PreemptionPlan? found) ? Nominate(pod, found) : null;
                plan = plan is null ? null : plan with { Victims = [.. plan.Victims.Where(v => victims.Add(v.Uid))] };
                await _bindings.WaitAsync(stopping);
                Start(RefuseAsync(profile, pod, why, plan, stopping));
            }
        }
    }

    private void Start(Task work) => _underWay.Add(work);

    private PreemptionPlan? PlanFor(PodProfile profile, PodInfo pod, Candidates candidates)
    {
        if (profile.Preemption is null || !Preemption.MayPreempt(pod, _cache.Nodes))
        {
            return pod.NominatedNode is { Length: > 0 } kept ? new PreemptionPlan(kept, []) : null;
        }

        SchedulerMeters.PreemptionAttempted();
        PreemptionPlan? plan = profile.Preemption.Find(
            pod, [.. _cache.Nodes.Where(n => !candidates.Hopeless.Contains(n.Name))],
            (node, trial) => profile.Algorithm.Judge(pod, node, trial),
            sources.Informers.For(Resources.PodDisruptionBudgets).List());
        promises.Remove(pod.Uid);
        return plan is null ? null : Nominate(pod, plan);
    }

    private PreemptionPlan Nominate(PodInfo pod, PreemptionPlan plan)
    {
        plan = _groups?.WithWholeGroups(plan) ?? plan;

        // Lower-priority pods nominated for the same node lose their nomination.
        plan = plan with { Displaced = [.. promises.On(plan.NodeName).Where(p => p.Priority < pod.Priority)] };
        foreach (PodInfo other in plan.Displaced)
        {
            promises.Remove(other.Uid);
        }

        promises.Set(pod.On(plan.NodeName));
        return plan;
    }

    private async Task RefuseAsync(PodProfile profile, PodInfo pod, string why, PreemptionPlan? plan, CancellationToken stopping)
    {
        try
        {
            Log.NoNode(log, pod.Key.ToString(), why);
            profile.Events.Warning(pod.Object, "FailedScheduling", why);
            foreach (PodInfo victim in plan?.Victims ?? [])
            {
                await _status.EndAsync(victim.Object, pod, plan!.NodeName, profile.Events, stopping);
            }

            foreach (PodInfo other in plan?.Displaced ?? [])
            {
                await _status.WithdrawPromiseAsync(other.Object, stopping);
            }

            await _status.RefuseAsync(pod.Object, why, plan?.NodeName ?? "", stopping);
        }
        catch (Exception e) when (!stopping.IsCancellationRequested)
        {
            Log.StatusFailed(log, pod.Key.ToString(), ExceptionText.Of(e)); // the next attempt repeats the missing writes
            if (plan?.Victims.Count > 0)
            {
                Post(() => queue.PutBack(pod.Uid, retry: true, Now));
            }
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            // Shutting down: the next leader retries the pod.
        }
        finally
        {
            _bindings.Release();
        }
    }

    /// <param name="tried">Called with the result of the attempt, for metrics.</param>
    private async Task BindAsync(PodProfile profile, PodInfo pod, string node, Action<string> tried, CancellationToken stopping)
    {
        try
        {
            await _binder.BindAsync(profile, pod, node, _bindings, stopping);
            tried("scheduled");
            Log.Bound(log, pod.Key.ToString(), node);
            profile.Events.Normal(pod.Object, "Scheduled", $"Successfully assigned {pod.Key} to {node}");
            Post(() => queue.Remove(pod.Uid));
        }
        catch (Exception e) when (!stopping.IsCancellationRequested)
        {
            tried("error");
            Log.BindingFailed(log, pod.Key.ToString(), node, ExceptionText.Of(e));
            bool gone = e is StatusException { IsNotFound: true } or StatusException { IsConflict: true };
            if (!gone)
            {
                profile.Events.Warning(pod.Object, "FailedScheduling", "binding rejected: " + e.Message);
            }

            Post(() => Unbind(profile, pod, gone));
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            // Shutting down: the next leader schedules the pod.
        }
        finally
        {
            _bindings.Release();
        }
    }

    /// <param name="gone">True if the pod was deleted or bound by another scheduler; the watch will report its state.</param>
    private void Unbind(PodProfile profile, PodInfo pod, bool gone)
    {
        _cache.Forget(pod.Uid);
        foreach (IReservePlugin plugin in profile.Reserves)
        {
            plugin.Release(pod);
        }

        if (gone)
        {
            queue.Remove(pod.Uid);
        }
        else
        {
            queue.PutBack(pod.Uid, retry: true, Now);
        }

        queue.Notice(new ClusterChange(), Now); // the pod's resources, devices and volumes are free again
    }
}
