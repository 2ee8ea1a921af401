using System.Runtime.Versioning;
using Kapell.Client;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Pods;

namespace Kapell.Kubelet.Shutdown;

/// <summary>Graceful node shutdown: delays the machine's shutdown while it terminates the pods, lowest priority first.</summary>
/// <remarks>Kubernetes: pkg/kubelet/nodeshutdown</remarks>
/// <param name="workers">The workers of admitted pods that may still be running.</param>
[SupportedOSPlatform("linux")]
internal sealed class NodeShutdown(PodServices services, IShutdownSignals machine, Func<IEnumerable<PodWorker>> workers)
{
    private static readonly TimeSpan LookEvery = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan RetryAfter = TimeSpan.FromMinutes(1);

    private readonly IReadOnlyList<ShutdownStage> _stages = services.Options.ShutdownStages;

    public async Task RunAsync(CancellationToken cancellation)
    {
        while (true)
        {
            try
            {
                await ListenAsync(cancellation);
            }
            catch (Exception e) when (!cancellation.IsCancellationRequested)
            {
                Log.TaskFailed(services.Logger, "preparing for a graceful shutdown", e.Message);
            }

            await services.Time.DelayAsync(RetryAfter, cancellation);
        }
    }

    private async Task ListenAsync(CancellationToken cancellation)
    {
        TimeSpan all = TimeSpan.FromTicks(_stages.Sum(static s => s.Grace.Ticks));
        IDisposable? delay = await machine.DelayAsync(all, cancellation);
        try
        {
            await foreach (bool begins in machine.ListenAsync(cancellation))
            {
                services.IsShuttingDown = begins;
                services.NodeChanged.Raise();
                services.Events.Node("Normal", "Shutdown", begins ? "The node is shutting down" : "The shutdown was cancelled");
                if (begins)
                {
                    await StopPodsAsync(cancellation);
                    delay?.Dispose();
                    delay = null;
                }
                else
                {
                    delay ??= await machine.DelayAsync(all, cancellation);
                }
            }
        }
        finally
        {
            delay?.Dispose();
        }
    }

    private async Task StopPodsAsync(CancellationToken cancellation)
    {
        ILookup<ShutdownStage, PodWorker> byStage =
            workers().ToLookup(w => _stages.LastOrDefault(s => s.Priority <= w.Pod.Priority) ?? _stages[0]);
        foreach (ShutdownStage stage in _stages)
        {
            long begun = services.Time.GetTimestamp();
            foreach (PodWorker worker in byStage[stage])
            {
                worker.Terminate(new Termination("Terminated", "Pod was terminated in response to imminent node shutdown.",
                    Math.Min(worker.Pod.GracePeriodSeconds, (long)stage.Grace.TotalSeconds), IsDisruption: true));
            }

            while (byStage[stage].Any(static w => !w.IsCleanedUp) && services.Time.GetElapsedTime(begun) < stage.Grace)
            {
                await services.Time.DelayAsync(LookEvery, cancellation);
            }
        }
    }
}
