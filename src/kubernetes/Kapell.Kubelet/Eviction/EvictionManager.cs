using System.Runtime.Versioning;
using Kapell.Client;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Pods;
using Kapell.Kubelet.Usage;
using Kapell.Kubelet.Volumes;
using Kapell.Machinery;

namespace Kapell.Kubelet.Eviction;

/// <summary>
/// Monitors the eviction signals and evicts pods, one at a time, until no threshold is crossed. <see cref="NodePressure"/> decides when to
/// evict, and <see cref="EvictionRanking"/> which pod.
/// </summary>
/// <remarks>Kubernetes: pkg/kubelet/eviction/eviction_manager.go</remarks>
/// <param name="workers">The workers of admitted pods that may still be running.</param>
[SupportedOSPlatform("linux")]
internal sealed class EvictionManager(PodServices services, UsageReader usage, GarbageCollector garbage,
    Func<IEnumerable<PodWorker>> workers)
{
    private static readonly TimeSpan LookEvery = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan MeasureEvery = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan EndsWithin = TimeSpan.FromSeconds(30);

    private readonly EvictionSettings _settings = services.Options.Eviction;
    private readonly ScratchOverruns[] _scratch = [new(ScratchOverruns.Bytes), new(ScratchOverruns.Inodes)];
    private IReadOnlySet<string> _conditions = new HashSet<string>();
    private DateTimeOffset _limitsAt;
    private DateTimeOffset _idleUntil;
    private DateTimeOffset _scratchDue;

    /// <summary>The signals after the last measurement of the pods' sizes; empty after one that failed.</summary>
    private IReadOnlyDictionary<string, NodeSignal> _measured = new Dictionary<string, NodeSignal>();
    private (PodWorker Worker, DateTimeOffset Until, bool IsSoft)? _victim;

    public async Task RunAsync(CancellationToken cancellation)
    {
        while (true)
        {
            try
            {
                await StepAsync(cancellation);
            }
            catch (Exception e) when (!cancellation.IsCancellationRequested)
            {
                Failures.Count("kubelet");
                Log.TaskFailed(services.Logger, "looking for pods to evict", Log.Text(e));
                _idleUntil = services.Time.GetSteadyNow() + MeasureEvery;
            }

            await services.Time.DelayAsync(LookEvery, cancellation);
        }
    }

    private async Task StepAsync(CancellationToken cancellation)
    {
        DateTimeOffset now = services.Time.GetSteadyNow();
        IReadOnlyDictionary<string, NodeSignal> signals = services.Signals();
        (IReadOnlySet<string> conditions, IReadOnlyList<Threshold> due) = services.Pressure.Look(signals);
        if (!conditions.SetEquals(_conditions))
        {
            // Report changed conditions at once: every pod that is scheduled here in the meantime is rejected and fails.
            _conditions = conditions;
            services.NodeChanged.Raise();
        }

        if (_victim is (PodWorker victim, DateTimeOffset until, bool isSoft) && now < until
            && !(isSoft && due.Any(static t => t.Grace is null)))
        {
            // Wait for the evicted pod's cleanup and one more poll: only then do the signals reflect the freed resources.
            _victim = victim.IsCleanedUp ? null : _victim;
            return;
        }

        _victim = null;
        if (now < _idleUntil || await EnforceLimitsAsync(now, cancellation) || await SaveDiskAsync(signals, now, cancellation)
            || due.Count == 0)
        {
            return;
        }

        services.Events.Node("Warning", "EvictionThresholdMet", "Attempting to reclaim " + EvictionRanking.ResourceOf(due[0].Signal));
        bool ownImageDisk = signals.TryGetValue("imagefs.available", out NodeSignal images)
            && signals.TryGetValue("nodefs.available", out NodeSignal root) && images.Capacity != root.Capacity;
        if (due[0].Condition == "DiskPressure")
        {
            await ReclaimAsync(withImages: !ownImageDisk || due[0].Signal.StartsWith("imagefs", StringComparison.Ordinal), cancellation);
            signals = services.Signals();
            due = services.Pressure.Look(signals).Due;
        }

        if (due is [Threshold threshold, ..])
        {
            await EvictAsync(threshold, signals[threshold.Signal], ownImageDisk, cancellation);
        }
    }

    private async Task ReclaimAsync(bool withImages, CancellationToken cancellation)
    {
        try
        {
            await garbage.ReclaimAsync(withImages, cancellation);
        }
        catch (Exception e) when (!cancellation.IsCancellationRequested)
        {
            // Removal can fail on a full disk. Carry on, because eviction is then the only way to free space.
            Log.TaskFailed(services.Logger, "removing unused images and containers", Log.Text(e));
        }
    }

    private async Task EvictAsync(Threshold threshold, NodeSignal left, bool ownImageDisk, CancellationToken cancellation)
    {
        // A hard threshold may select a pod that is already being evicted for a soft one, which shortens its grace period.
        PodWorker[] candidates =
            [.. workers().Where(w => w.Termination is not { } end || (threshold.Grace is null && end.GraceSeconds > 0))];
        IReadOnlyList<PodConsumption> all = await MeasureAsync(candidates, threshold.Condition == "DiskPressure", cancellation);
        if (EvictionRanking.Rank(all, threshold.Signal, ownImageDisk).FirstOrDefault() is not { } first)
        {
            _idleUntil = services.Time.GetSteadyNow() + MeasureEvery;
            return;
        }

        Termination verdict = EvictionRanking.Verdict(first, threshold, left, _settings.PodGraceSecondsMax);
        PodWorker worker = candidates.First(w => w.Pod.Uid == first.Pod.Uid);
        Evict(worker, verdict, threshold.Signal);
        _victim = (worker, (services.Time.GetSteadyNow() + EndsWithin).PlusSeconds(verdict.GraceSeconds ?? 0), threshold.Grace is not null);
    }

    private void Evict(PodWorker worker, Termination verdict, string signal)
    {
        services.Meters.Evictions.AddOrUpdate(signal, 1, static (_, n) => n + 1);
        worker.Terminate(verdict);
    }

    /// <returns>True if a pod was evicted for exceeding its storage limit, which may also relieve the node's pressure.</returns>
    private async Task<bool> EnforceLimitsAsync(DateTimeOffset now, CancellationToken cancellation)
    {
        if (!_settings.StorageIsolation || now - _limitsAt < MeasureEvery)
        {
            return false;
        }

        _limitsAt = now;
        PodWorker[] limited = [.. workers().Where(static w => w.Termination is null && EvictionRanking.HasStorageLimit(w.Pod))];
        bool any = false;
        foreach (PodConsumption use in await MeasureAsync(limited, withStorage: true, cancellation))
        {
            if (EvictionRanking.OverStorageLimit(use.Pod, use.Storage) is { } verdict)
            {
                Evict(limited.First(w => w.Pod.Uid == use.Pod.Uid), verdict, "ephemeralpodfs.limit");
                any = true;
            }
        }

        return any;
    }

    /// <returns>True if a pod was evicted; see <see cref="ScratchOverruns"/>.</returns>
    private async Task<bool> SaveDiskAsync(IReadOnlyDictionary<string, NodeSignal> signals, DateTimeOffset now, CancellationToken stopping)
    {
        ScratchOverruns[] asking = [.. _scratch.Where(scratch => _settings.BeyondClaims && !_settings.EvictFor.Contains(scratch.Signal)
            && signals.TryGetValue(scratch.Signal, out NodeSignal disk) && scratch.WantsSizes(disk))];
        bool HasShrunk(ScratchOverruns scratch) =>
            _measured.TryGetValue(scratch.Signal, out NodeSignal then) && signals[scratch.Signal].Available < then.Available / 8 * 7;
        if (asking.Length == 0 || (now < _scratchDue && !asking.Any(HasShrunk)))
        {
            return false;
        }

        // A disk may stay nearly full for months, so measuring takes at most a twentieth of the time while its room lasts.
        _measured = new Dictionary<string, NodeSignal>();
        _scratchDue = now + (6 * MeasureEvery); // after a failure, which must not hold up evictions for memory
        PodWorker[] running = [.. workers().Where(static w => w.Termination is null)];
        IReadOnlyList<PodConsumption> sizes = await MeasureAsync(running, withStorage: true, stopping);
        UnlinkedFiles unlinked = UnlinkedFiles.Scan(services.Options.RootDir);
        sizes = [.. sizes.Select(use => use with { Unlinked = unlinked.UsedByScratchOf(use.Pod.Uid) })];
        _scratchDue = now + ((services.Time.GetSteadyNow() - now) * 20);
        signals = services.Signals(); // A pod may have filled the disk during the measurement, which then is no baseline.
        _measured = signals;
        foreach (ScratchOverruns scratch in asking)
        {
            if (signals.TryGetValue(scratch.Signal, out NodeSignal disk) && scratch.Find(sizes, disk) is (Pod pod, Termination verdict))
            {
                PodWorker worker = running.First(w => w.Pod.Uid == pod.Uid);
                Evict(worker, verdict, scratch.Signal);
                _victim = (worker, services.Time.GetSteadyNow() + EndsWithin, IsSoft: false);
                return true;
            }
        }

        return false;
    }

    private async Task<IReadOnlyList<PodConsumption>> MeasureAsync(PodWorker[] of, bool withStorage, CancellationToken cancellation)
    {
        ILookup<string, ContainerUsage> containers = (of.Length == 0 ? [] : await usage.ContainersAsync(cancellation)).ToLookup(
            static c => c.PodUid);
        return [.. of.Select(static w => w.Pod).Select(pod =>
        {
            Dictionary<string, decimal> memory = containers[pod.Uid].GroupBy(static c => c.Name)
                .ToDictionary(static g => g.Key, static g => (decimal)g.Sum(static c => c.WorkingSetBytes));
            return new PodConsumption(
                pod, usage.OfPod(pod)?.WorkingSetBytes ?? memory.Values.Sum(), memory,
                containers[pod.Uid].Sum(static c => c.Kernel?.Processes ?? 0),
                withStorage ? usage.StorageOf(pod, containers[pod.Uid]) : PodStorage.None);
        })];
    }
}
