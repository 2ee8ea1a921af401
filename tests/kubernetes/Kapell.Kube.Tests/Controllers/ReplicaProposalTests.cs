using Kapell.Controllers.Autoscaling;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Controllers;

/// <summary>Tests the replica counts that the HorizontalPodAutoscaler computes from metrics.</summary>
/// <remarks>Kubernetes: pkg/controller/podautoscaler/replica_calculator_test.go</remarks>
public sealed class ReplicaProposalTests
{
    private static readonly Tolerance Usual = new(0.1, 0.1);
    private static readonly DateTimeOffset Now = new(2026, 1, 1, 12, 0, 0, TimeSpan.Zero);

    [Theory]
    [InlineData("300 500 700", 30, 5)] // 50 % utilization with a target of 30 %
    [InlineData("1000 1000 1000", 100, 3)]
    [InlineData("1010 1030 1020", 100, 3)] // within the tolerance
    [InlineData("100 300 500", 50, 2)]
    [InlineData("900 - 900", 50, 4)] // on scale-up, a pod without metrics counts as idle
    [InlineData("400 - 400", 50, 3)] // on scale-down, a pod without metrics counts as busy
    [InlineData("900 unready 900", 50, 4)]
    [InlineData("100 unready 100", 50, 1)]
    public void Replicas_follow_a_utilization_target(string uses, long target, long expected)
    {
        (KubeObject[] pods, Dictionary<string, PodMetric> metrics) = Pods(uses);
        Dictionary<string, long> requests = pods.ToDictionary(static p => p.Name, static _ => 1000L);
        Assert.Equal(expected, ReplicaProposal.For(pods.Length, pods, metrics, target, requests, isCpu: true, Usual,
            Now, new()).Replicas);
    }

    [Fact]
    public void A_pod_that_a_wrong_clock_has_dated_in_the_future_counts()
    {
        KubeObject pod = YamlObject.Of("""
            {metadata: {name: a}, status: {phase: Running, startTime: "2028-01-01T00:00:00Z",
              conditions: [{type: Ready, status: "True", lastTransitionTime: "2028-01-01T00:00:00Z"}]}}
            """);
        Dictionary<string, PodMetric> metrics = new() { ["a"] = Pods("900").Item2.Values.Single() };
        Assert.Equal(3, ReplicaProposal.For(1, [pod], metrics, 300, null, isCpu: true, Usual, Now, new()).Replicas);
    }

    [Fact]
    public void Without_any_metrics_nothing_is_proposed()
    {
        (KubeObject[] pods, Dictionary<string, PodMetric> metrics) = Pods("- unready");
        Assert.Throws<MetricException>(() => ReplicaProposal.For(2, pods, metrics, 100, null, isCpu: true, Usual, Now, new()));
    }

    [Theory]
    [InlineData(3, 3, 6000, 2000, 9)]
    [InlineData(3, 3, 2000, 2000, 3)]
    [InlineData(0, 0, 6000, 2000, 3)] // scale from zero
    public void Replicas_follow_a_metric_of_the_whole_workload(long current, long ready, long value, long target, long expected) =>
        Assert.Equal(expected, ReplicaProposal.ForTotal(current, ready, value, target, Usual));

    [Theory]
    [InlineData("{}", 2100, 3)]
    [InlineData("{scaleUp: {tolerance: 10m}}", 2100, 4)]
    [InlineData("{scaleUp: {tolerance: 10m}}", 1900, 3)]
    [InlineData("{scaleDown: {tolerance: \"0.5\"}}", 1100, 3)]
    public void An_autoscaler_may_set_its_own_tolerance(string behavior, long value, long expected) =>
        Assert.Equal(expected,
            ReplicaProposal.ForTotal(3, 3, value, 2000, Tolerance.Of(YamlObject.Of($"{{spec: {behavior}}}").Spec, 0.1)));

    [Fact]
    public void Scale_down_waits_for_the_stabilization_window()
    {
        ScalingHistory history = new(10, Now);
        KubeObject none = YamlObject.Of("{spec: {}}");
        Limited held = history.Limit(none.Spec.Get("behavior"), 10, 2, 1, 20, Now.AddMinutes(4));
        Assert.Equal((10, true, "ScaleDownStabilized"), (held.Replicas, held.IsStabilized, held.StabilizedReason));
        Assert.Equal(2, history.Limit(none.Spec.Get("behavior"), 10, 2, 1, 20, Now.AddMinutes(6)).Replicas);
    }

    [Fact]
    public void Scale_up_is_limited_to_the_rate_of_the_behavior()
    {
        ScalingHistory history = new(10, Now);
        KubeObject usual = YamlObject.Of("{spec: {}}");
        Limited doubled = history.Limit(usual.Spec.Get("behavior"), 10, 100, 1, 200, Now);
        Assert.Equal((20, "ScaleUpLimit"), (doubled.Replicas, doubled.Reason));
        KubeObject slow = YamlObject.Of("{spec: {behavior: {scaleUp: {policies: [{type: Pods, value: 3, periodSeconds: 60}]}}}}");
        Assert.Equal(13, history.Limit(slow.Spec.Get("behavior"), 10, 100, 1, 200, Now).Replicas);
        history.Scaled(10, 13, Now);
        Assert.Equal(13, history.Limit(slow.Spec.Get("behavior"), 13, 100, 1, 200, Now.AddSeconds(30)).Replicas);
        Assert.Equal(16, history.Limit(slow.Spec.Get("behavior"), 13, 100, 1, 200, Now.AddSeconds(61)).Replicas);
        Assert.Equal("TooManyReplicas", new ScalingHistory(10, Now).Limit(usual.Spec.Get("behavior"), 10, 100, 1, 15, Now).Reason);
    }

    private static (KubeObject[] Pods, Dictionary<string, PodMetric> Metrics) Pods(string uses)
    {
        Dictionary<string, PodMetric> metrics = new(StringComparer.Ordinal);
        List<KubeObject> pods = [];
        foreach (string use in uses.Split(' '))
        {
            string name = "p" + pods.Count;
            pods.Add(YamlObject.Of($$"""
                metadata: {name: {{name}}}
                status:
                  phase: Running
                  startTime: "2026-01-01T10:00:00Z"
                  conditions: [{type: Ready, status: "{{(use == "unready" ? "False" : "True")}}", lastTransitionTime: "2026-01-01T10:00:05Z"}]
                """));
            if (use != "-")
            {
                metrics[name] = new PodMetric(long.TryParse(use, out long milli) ? milli : 50, Now, TimeSpan.FromSeconds(15));
            }
        }

        return ([.. pods], metrics);
    }
}
