using System.Collections.Concurrent;
using System.Text.Json;
using Kapell.Client;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Runtime;
using Kapell.Machinery;
using Kapell.Transport.Probing;
using Microsoft.Extensions.Logging;

namespace Kapell.Kubelet.Probing;

/// <summary>Runs one task for each probe of each running container, stores the results, and calls back when one changes.</summary>
internal sealed class ProbeManager(IHandlers handlers, KubeletEvents events, TimeProvider time, ILogger log)
{
    private static readonly (ProbeKind Kind, string Field)[] Kinds =
        [(ProbeKind.Startup, "startupProbe"), (ProbeKind.Liveness, "livenessProbe"), (ProbeKind.Readiness, "readinessProbe")];

    // The first probe follows a container's start at once, when few programs listen yet. Upstream's first two come about a second and two
    // seconds later, with its relist and the next sync. So an early failure of readiness must not cost a whole period.
    private static readonly TimeSpan Early = TimeSpan.FromSeconds(2), EarlyPeriod = TimeSpan.FromSeconds(1);

    private readonly ConcurrentDictionary<string, ContainerProbes> _containers = new(StringComparer.Ordinal);

    /// <summary>See <see cref="PodFreezer.WasPaused"/>. A probe that fails during a pause does not count.</summary>
    public Func<string, long, bool> WasPaused { get; init; } = static (_, _) => false;

    /// <summary>The probe metrics of all running containers.</summary>
    public IEnumerable<ProbeTally> Tallies => _containers.Values.SelectMany(static c => c.Tallies);

    public ProbeVerdicts Verdicts(string containerId) =>
        _containers.TryGetValue(containerId, out ContainerProbes? probes) ? probes.Verdicts : ProbeVerdicts.None;

    /// <summary>Starts probing a running container; a second call for the same container changes nothing.</summary>
    /// <param name="readyBefore">True if the container was ready before a kubelet restart; it stays ready until a probe fails.</param>
    /// <param name="startedBefore">True if the container had started before a kubelet restart; its startup probe is over.</param>
    public void Ensure(Pod pod, ContainerSpec spec, ContainerInfo info, string podIp, bool readyBefore, Action changed,
        bool startedBefore = false)
    {
        if (_containers.ContainsKey(info.Id) || !Kinds.Any(k => spec.Json.Has(k.Field)))
        {
            return;
        }

        ContainerProbes probes = new(spec.Json.Has("startupProbe"), readyBefore);
        if (!_containers.TryAdd(info.Id, probes))
        {
            probes.Dispose();
            return;
        }

        foreach ((ProbeKind kind, string field) in Kinds)
        {
            if (kind == ProbeKind.Startup && startedBefore)
            {
                probes.Set(kind, true);
            }
            else if (spec.Json.Has(field))
            {
                probes.Tasks.Add(RunAsync(new Probed(pod, spec, info, podIp), spec.Json.Get(field), kind, probes, changed));
            }
        }
    }

    /// <summary>Stops the liveness and startup probes of a terminating pod's containers.</summary>
    public void StopLivenessAndStartup(IEnumerable<string> containerIds)
    {
        foreach (string id in containerIds)
        {
            if (_containers.TryGetValue(id, out ContainerProbes? probes))
            {
                probes.StopLivenessAndStartup();
            }
        }
    }

    /// <summary>Stops probing containers that no longer run.</summary>
    public async Task StopAsync(IEnumerable<string> containerIds)
    {
        foreach (string id in containerIds)
        {
            if (_containers.TryRemove(id, out ContainerProbes? probes))
            {
                await probes.StopAsync();
                probes.Dispose();
            }
        }
    }

    public Task StopAllAsync() => StopAsync([.. _containers.Keys]);

    private async Task RunAsync(Probed target, JsonElement probe, ProbeKind kind, ContainerProbes probes, Action changed)
    {
        CancellationToken stop = probes.StopOf(kind);
        TimeSpan period = Seconds(probe, "periodSeconds", 10);
        ProbeTally tally = new(target.Pod, target.Spec.Name, kind);
        probes.Tallies.Enqueue(tally);
        ProbeCounter counter = new((int)Math.Max(1, probe.Long("successThreshold", 1)),
            (int)Math.Max(1, probe.Long("failureThreshold", 3)));
        try
        {
            TimeSpan ran = time.GetUtcNow() - target.Info.StartedAt; // negative if the date was set back
            await time.DelayAsync(BoundedTime.Seconds(probe.Long("initialDelaySeconds")) - (ran > TimeSpan.Zero ? ran : default), stop);
            if (kind != ProbeKind.Startup)
            {
                await probes.Started.WaitAsync(stop);
            }

            while (true)
            {
                long begun = time.GetTimestamp();
                bool? result = await AskAsync(target, probe, kind, stop);
                tally.Add(result, time.GetElapsedTime(begun));
                if (result is { } success && counter.Add(success) is { } verdict && probes.Set(kind, verdict))
                {
                    changed();
                }

                // A started container needs no startup probe; one that failed startup or liveness is killed and comes back under a new id.
                if ((kind == ProbeKind.Startup && probes.Verdicts.Started is not null)
                    || (kind == ProbeKind.Liveness && probes.Verdicts.Live == false))
                {
                    return;
                }

                // The period is measured from the start of one probe to the start of the next.
                TimeSpan age = time.GetUtcNow() - target.Info.StartedAt;
                bool failedEarly = kind == ProbeKind.Readiness && result == false && age >= TimeSpan.Zero && age < Early;
                await time.DelayAsync((failedEarly ? EarlyPeriod : period) - time.GetElapsedTime(begun), stop);
            }
        }
        catch (OperationCanceledException) when (stop.IsCancellationRequested)
        {
            // The container ended, or the pod is ending.
        }
    }

    /// <returns>Whether the probe succeeded; null if it could not be run, which says nothing about the container.</returns>
    private async Task<bool?> AskAsync(Probed target, JsonElement probe, ProbeKind kind, CancellationToken stop)
    {
        try
        {
            long begun = time.GetTimestamp();
            HandlerResult result = await handlers.RunAsync(
                HandlerUse.Probe, probe, target.Spec, target.Info.Id, target.PodIp, Seconds(probe, "timeoutSeconds", 1), stop);
            if (!result.Success && WasPaused(target.Pod.Uid, begun))
            {
                return null;
            }

            if (result.IsUnknown)
            {
                stop.ThrowIfCancellationRequested();
                events.Warning(target.Pod, "Unhealthy", $"{kind} probe errored and resulted in unknown state: {result.Output}",
                    target.Spec);
                return null;
            }

            if (!result.Success)
            {
                events.Warning(target.Pod, "Unhealthy", $"{kind} probe failed: {result.Output}", target.Spec);
            }

            if (result.Warning)
            {
                events.Warning(target.Pod, "ProbeWarning", $"{kind} probe warning: {result.Output}", target.Spec);
            }

            return result.Success;
        }
        catch (Exception e) when (!stop.IsCancellationRequested)
        {
            Failures.Count("kubelet");
            Log.TaskFailed(log, $"{kind} probe of {target.Spec.Name} in {target.Pod.FullName}", Log.Text(e));
            return null;
        }
    }

    private static TimeSpan Seconds(JsonElement probe, string field, long absent) =>
        BoundedTime.Seconds(probe.Long(field, absent) is var seconds && seconds > 0 ? seconds : absent);

    private sealed record Probed(Pod Pod, ContainerSpec Spec, ContainerInfo Info, string PodIp);
}
