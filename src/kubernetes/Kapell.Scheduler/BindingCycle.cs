using Kapell.Base;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.Scheduler.Extenders;
using Kapell.Scheduler.Framework;
using Kapell.Scheduler.Queue;
using Microsoft.Extensions.Logging;

namespace Kapell.Scheduler;

/// <summary>
/// Writes the result of a scheduling cycle to the API server, concurrently with the next cycles: a Binding, or the pod's status and the
/// deletion of preemption victims.
/// </summary>
internal sealed class BindingCycle(PluginSources sources, SchedulingQueue queue, ExtenderSet extenders, SchedulerInbox inbox, ILogger log)
    : IDisposable
{
    private const int BindingsMax = 128; // concurrent bindings, to hide the latency of a busy API server
    private readonly PodBinder _binder = new(sources.Client, extenders);
    private readonly PodStatusWriter _status = new(sources.Client, sources.Time);

    /// <summary>The caller acquires one slot for each <see cref="BindAsync"/> or <see cref="RefuseAsync"/>, which releases it.</summary>
    public SemaphoreSlim Slots { get; } = new(BindingsMax);

    private DateTimeOffset Now => sources.Time.GetSteadyNow();

    public void Dispose() => Slots.Dispose();

    public async Task RefuseAsync(PodProfile profile, PodInfo pod, string why, PreemptionPlan? plan, CancellationToken stopping)
    {
        try
        {
            Log.NoNode(log, pod.Key.ToString(), why);
            profile.Events.Warning(pod.Object, "FailedScheduling", why);

            // Clear nominations before deleting victims, as upstream does: a displaced pod is then retried at once.
            foreach (PodInfo other in plan?.Displaced ?? [])
            {
                await _status.WithdrawPromiseAsync(other.Object, stopping);
            }

            foreach (PodInfo victim in plan?.Victims ?? [])
            {
                await _status.EndAsync(victim.Object, pod, plan!.NodeName, profile.Events, stopping);
            }

            await _status.RefuseAsync(pod.Object, why, plan?.NodeName ?? "", stopping);
        }
        catch (Exception e) when (!stopping.IsCancellationRequested)
        {
            Log.StatusFailed(log, pod.Key.ToString(), ExceptionText.Of(e)); // the next attempt repeats the missing writes
            if (plan?.Victims.Count > 0)
            {
                inbox.Post(() => queue.PutBack(pod.Uid, retry: true, Now));
            }
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            // Shutting down: the next leader retries the pod.
        }
        finally
        {
            Slots.Release();
        }
    }

    /// <param name="tried">Called with the result of the attempt, for metrics.</param>
    public async Task BindAsync(PodProfile profile, PodInfo pod, string node, Action<string> tried, CancellationToken stopping)
    {
        try
        {
            await _binder.BindAsync(profile, pod, node, Slots, stopping);
            tried("scheduled");
            Log.Bound(log, pod.Key.ToString(), node);
            profile.Events.Normal(pod.Object, "Scheduled", $"Successfully assigned {pod.Key} to {node}");
            inbox.Post(() => queue.Remove(pod.Uid));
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

            inbox.Post(() => Unbind(profile, pod, gone));
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            // Shutting down: the next leader schedules the pod.
        }
        finally
        {
            Slots.Release();
        }
    }

    /// <param name="gone">True if the pod was deleted or bound by another scheduler; the watch will report its state.</param>
    private void Unbind(PodProfile profile, PodInfo pod, bool gone)
    {
        sources.Cache.Forget(pod.Uid);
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
