using System.Text.Json;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Probing;
using Kapell.Kubelet.Runtime;
using Kapell.Transport.Probing;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

[Collection(nameof(SteppedTime))]
public sealed class ProbeTimesTests
{
    [Fact]
    public async Task A_probe_begins_every_period_however_long_the_last_one_took()
    {
        SteppedClock clock = new();
        TestLog log = new();
        TimedHandlers handlers = new(clock, TimeSpan.FromSeconds(4), succeeds: true);
        ProbeManager probes = new(handlers, new KubeletEvents(null, "n1", log), clock, log);
        Pod pod = PodFixtures.Simple(extra: ""","readinessProbe":{"exec":{},"periodSeconds":10,"timeoutSeconds":5}""");
        probes.Ensure(pod, pod.Containers[0], PodFixtures.Running("a"), "10.0.0.2", readyBefore: false, () => { });
        await clock.UntilAsync(() => handlers.Begun.Count == 4);
        Assert.All(handlers.Begun.Zip(handlers.Begun.Skip(1)), p => Assert.InRange((p.Second - p.First).TotalSeconds, 9.8, 10.4));
        await probes.StopAllAsync();
    }

    [Theory]
    [InlineData("readinessProbe", new[] { 1, 1, 10 })]
    [InlineData("livenessProbe", new[] { 10, 10, 10 })]
    public async Task Only_readiness_is_asked_again_soon_after_a_failure_at_the_start(string probe, int[] pauses)
    {
        SteppedClock clock = new();
        TestLog log = new();
        TimedHandlers handlers = new(clock, TimeSpan.Zero, succeeds: false);
        ProbeManager probes = new(handlers, new KubeletEvents(null, "n1", log), clock, log);
        Pod pod = PodFixtures.Simple(extra: $$""","{{probe}}":{"exec":{},"failureThreshold":9}""");
        probes.Ensure(pod, pod.Containers[0], PodFixtures.Running("a") with { StartedAt = clock.GetUtcNow() }, "", false, () => { });
        await clock.UntilAsync(() => handlers.Begun.Count == 4);
        Assert.Equal(pauses, handlers.Begun.Zip(handlers.Begun.Skip(1), static (a, b) => (int)Math.Round((b - a).TotalSeconds)));
        await probes.StopAllAsync();
    }

    [Theory]
    [InlineData("livenessProbe", 7)]
    [InlineData("startupProbe", 9)]
    public async Task A_container_that_fails_a_probe_ends_within_the_grace_period_of_that_probe(string probe, long grace)
    {
        await using KubeletFixture kubelet = new(
            new Kapell.Kubelet.Simulation.SimulationRules().ForImage("busybox", "ready-after=1h,stop=1h"));
        Pod pod = PodFixtures.Simple(
            extra: $$""","{{probe}}":{"exec":{},"periodSeconds":1,"failureThreshold":1,"terminationGracePeriodSeconds":{{grace}}}""");
        kubelet.Agent.Update(pod);
        await kubelet.Clock.UntilAsync(() => kubelet.Log.Has("will be restarted"));
        DateTimeOffset asked = kubelet.Clock.GetUtcNow();
        await kubelet.Clock.UntilAsync(() => Kapell.Machinery.JsonElementReading.Long(kubelet.ContainerStatus(pod), "restartCount") == 1);
        Assert.InRange((kubelet.Clock.GetUtcNow() - asked).TotalSeconds, grace - 0.5, grace + 3);
    }

    private sealed class TimedHandlers(TimeProvider time, TimeSpan takes, bool succeeds) : IHandlers
    {
        public List<DateTimeOffset> Begun { get; } = [];

        public async Task<HandlerResult> RunAsync(
            HandlerUse use, JsonElement handler, ContainerSpec spec, string containerId, string podIp, TimeSpan timeout,
            CancellationToken cancellation)
        {
            Begun.Add(time.GetUtcNow());
            await Task.Delay(takes, time, cancellation);
            return new HandlerResult(succeeds, "");
        }
    }
}
