using System.Runtime.Versioning;
using Kapell.Client;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Pods;
using Kapell.Kubelet.Volumes;

namespace Kapell.Kubelet.Eviction;

/// <summary>
/// Evicts the pods of the claims that <see cref="ClaimOverruns"/> finds. It has a loop of its own, because measuring a large volume
/// must not delay an eviction for memory.
/// </summary>
/// <param name="workers">The workers of admitted pods that may still be running.</param>
[SupportedOSPlatform("linux")]
internal sealed class ClaimEviction(PodServices services, Func<IEnumerable<PodWorker>> workers)
{
    public async Task RunAsync(CancellationToken cancellation)
    {
        while (true)
        {
            await services.Time.DelayAsync(services.Overruns.NextPause(), cancellation);
            Step();
        }
    }

    private void Step()
    {
        Dictionary<string, PodWorker> running = workers().Where(static w => w.Termination is null).ToDictionary(static w => w.Pod.Uid);
        foreach (ClaimOverrun overrun in services.Overruns.Find(running.Keys.ToHashSet()))
        {
            foreach (string uid in overrun.PodUids)
            {
                services.Meters.Evictions.AddOrUpdate("claim.limit", 1, static (_, n) => n + 1);
                long grace = Math.Min(overrun.GraceSeconds, running[uid].Pod.GracePeriodSeconds);
                running[uid].Terminate(new Termination("Evicted", overrun.Message, grace));
            }
        }
    }
}
