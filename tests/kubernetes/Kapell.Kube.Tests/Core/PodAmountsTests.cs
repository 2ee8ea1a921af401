using Kapell.Core.Pods;
using Kapell.Machinery;
using Kapell.Scheduler.Framework;
using Xunit;

namespace Kapell.Kube.Tests.Core;

/// <summary>Tests the effective resource requests of a pod.</summary>
public sealed class PodAmountsTests
{
    [Theory]
    [InlineData("{containers: [{name: a, resources: {requests: {cpu: 1}}}, {name: b, resources: {requests: {cpu: 500m}}}]}", "1500m")]
    [InlineData("{initContainers: [{name: i, resources: {requests: {cpu: 3}}}], containers: [{name: a, resources: {requests: {cpu: 1}}}]}",
        "3")]
    [InlineData("{initContainers: [{name: s, restartPolicy: Always, resources: {requests: {cpu: 2}}}, {name: i, resources: {requests: "
        + "{cpu: 3}}}], containers: [{name: a, resources: {requests: {cpu: 1}}}]}", "5")]
    [InlineData("{overhead: {cpu: 250m}, containers: [{name: a, resources: {requests: {cpu: 1}}}]}", "1250m")]
    [InlineData("{resources: {requests: {cpu: 4}}, containers: [{name: a, resources: {requests: {cpu: 1}}}]}", "4")]
    public void Requests_are_computed_for_the_whole_pod(string spec, string cpu)
    {
        KubeObject pod = YamlObject.Of($"{{metadata: {{name: p}}, spec: {spec}}}");
        Assert.Equal(Quantity.Parse(cpu), PodAmounts.Requests(pod.Spec)["cpu"]);
        Assert.Equal(Quantity.Parse(cpu).MilliValue, new PodInfo(pod).Requests.MilliCpu);
    }

    [Theory]
    [InlineData("2", "1", "", 2000)] // resize up
    [InlineData("1", "2", "", 2000)] // resize down: the CPU is free only when the kubelet reports it
    [InlineData("9", "1", "conditions: [{type: PodResizePending, reason: Infeasible}], ", 1000)]
    public void During_an_in_place_resize_the_larger_request_counts(string wanted, string has, string conditions, long milli)
    {
        KubeObject pod = YamlObject.Of($$"""
            {metadata: {name: p}, spec: {containers: [{name: a, resources: {requests: {cpu: {{wanted}} } } }]},
             status: { {{conditions}}containerStatuses: [{name: a, resources: {requests: {cpu: {{has}} } }, allocatedResources: {cpu: {{has}} } }]} }
            """);
        Assert.Equal(milli, new PodInfo(pod).Requests.MilliCpu);
    }
}
