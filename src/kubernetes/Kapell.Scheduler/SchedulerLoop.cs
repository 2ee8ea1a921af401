using Kapell.Base;
using Kapell.Client;
using Kapell.Scheduler.Extenders;
using Kapell.Scheduler.Framework;
using Kapell.Scheduler.Queue;
using Microsoft.Extensions.Logging;

namespace Kapell.Scheduler;

/// <summary>
/// The scheduler's main loop, which owns the cache and the queue: it applies the changes in its inbox, then runs one scheduling cycle. All
/// reads and writes go through the API server.
/// </summary>
internal sealed class SchedulerLoop : IDisposable
{
    private static readonly TimeSpan IdleMax = TimeSpan.FromMinutes(1);
    private readonly PluginSources _sources;
    private readonly IReadOnlyDictionary<string, PodProfile> _profiles;
    private readonly SchedulingQueue _queue;
    private readonly SchedulerInbox _inbox;
    private readonly SchedulerEventHandlers _events;
    private readonly BindingCycle _bindings;
    private readonly SchedulingCycle _cycle;

    public SchedulerLoop(
        PluginSources sources, IReadOnlyDictionary<string, PodProfile> profiles, Promises promises, SchedulingQueue queue,
        ExtenderSet extenders, ILogger log)
    {
        (_sources, _profiles, _queue) = (sources, profiles, queue);
        _inbox = new SchedulerInbox(log);
        _events = new SchedulerEventHandlers(sources, profiles, promises, queue, _inbox, log);
        _bindings = new BindingCycle(sources, queue, extenders, _inbox, log);
        _cycle = new SchedulingCycle(sources, promises, queue, extenders, _inbox, _events, _bindings);
    }

    private DateTimeOffset Now => _sources.Time.GetSteadyNow();

    public async Task RunAsync(CancellationToken stopping)
    {
        using CancellationTokenSource own = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        _events.Register(own.Token);
        try
        {
            await Supervisor.RunAsync([_sources.Informers.RunAsync, ScheduleAsync], own.Token);
        }
        finally
        {
            await own.CancelAsync();
            await Task.WhenAll(_inbox.UnderWay);
        }
    }

    public void Dispose() => _bindings.Dispose();

    private async Task ScheduleAsync(CancellationToken stopping)
    {
        await _sources.Informers.WaitForSyncAsync(stopping);
        while (!stopping.IsCancellationRequested)
        {
            await StepAsync(stopping);
        }
    }

    private async Task StepAsync(CancellationToken stopping)
    {
        _inbox.Drain();
        PodInfo? pod = _queue.Pop(Now);
        SchedulerMeters.QueueIs(_queue.Pending);
        if (pod is not null)
        {
            await _bindings.Slots.WaitAsync(stopping);
            try
            {
                await _cycle.PlaceAsync(_profiles[pod.SchedulerName], pod, stopping);
            }
            catch (Exception e) when (!stopping.IsCancellationRequested)
            {
                // Retry this pod with back-off, and continue with the others.
                _inbox.Broke(e, pod.Key.ToString());
                _bindings.Slots.Release();
                _queue.PutBack(pod.Uid, retry: true, Now);
            }

            return;
        }

        DateTimeOffset now = Now;
        TimeSpan idle = _queue.NextDue() is { } next && next - now < IdleMax ? next - now : IdleMax;
        using CancellationTokenSource due = new(Waits.ForTimer(idle), _sources.Time);
        using CancellationTokenSource wait = CancellationTokenSource.CreateLinkedTokenSource(stopping, due.Token);
        try
        {
            await _inbox.WaitAsync(wait.Token);
        }
        catch (OperationCanceledException) when (!stopping.IsCancellationRequested)
        {
            // The idle timer expired: a queued pod may be due.
        }
    }
}
