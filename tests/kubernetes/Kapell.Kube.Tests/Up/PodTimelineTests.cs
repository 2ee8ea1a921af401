using Kapell.Cli.Why;
using Kapell.Machinery;
using Kapell.Scheduler.Framework;
using Xunit;

namespace Kapell.Kube.Tests.Up;

public sealed class PodTimelineTests
{
    [Fact]
    public void An_unscheduled_pod_shows_why_nodes_refuse_it()
    {
        KubeObject pod = YamlObject.Of("""
            metadata: {name: web, namespace: shop, creationTimestamp: "2026-01-01T10:00:00Z", ownerReferences: [{kind: ReplicaSet, name: web-1, controller: true}]}
            spec: {containers: [{name: a}]}
            status: {phase: Pending}
            """);
        string story = string.Join('\n', PodTimeline.Tell(pod, [],
        [
            new NodeVerdict("n2", "", [], [("NodeResourcesFit", 70), ("TaintToleration", 300)]),
            new NodeVerdict("n1", "NodeResourcesFit", ["Insufficient cpu"], []),
        ]));
        Assert.Contains("created by ReplicaSet web-1", story, StringComparison.Ordinal);
        Assert.Contains("1 of 2 would take it", story, StringComparison.Ordinal);
        Assert.Contains("n1: refused by NodeResourcesFit: Insufficient cpu", story, StringComparison.Ordinal);
        Assert.Contains("n2: fits, 370 points", story, StringComparison.Ordinal);
    }

    [Fact]
    public void A_crashing_container_shows_how_it_exited()
    {
        KubeObject pod = YamlObject.Of("""
            metadata: {name: web, namespace: shop}
            spec: {nodeName: n1}
            status:
              phase: Running
              containerStatuses:
              - name: a
                restartCount: 4
                state: {waiting: {reason: CrashLoopBackOff, message: back-off 1m20s restarting failed container}}
                lastState: {terminated: {exitCode: 127, finishedAt: "2026-01-01T10:00:09Z"}}
            """);
        KubeObject warning = YamlObject.Of(
            """{type: Warning, reason: BackOff, message: Back-off restarting failed container, count: 7, lastTimestamp: "2026-01-01T10:01:00Z"}""");
        string story = string.Join('\n', PodTimeline.Tell(pod, [warning], []));
        Assert.Contains("10:00:09  container a ended: its command was not found, exit code 127", story, StringComparison.Ordinal);
        Assert.Contains("BackOff (7 times): Back-off restarting failed container", story, StringComparison.Ordinal);
    }
}
