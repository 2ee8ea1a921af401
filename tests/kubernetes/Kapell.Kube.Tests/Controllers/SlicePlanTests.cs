using Kapell.Controllers.Endpoints;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Controllers;

public sealed class SlicePlanTests
{
    [Theory]
    [InlineData("", null)]
    [InlineData("PreferClose", """{"forZones":[{"name":"z"}]}""")]
    [InlineData("PreferSameZone", """{"forZones":[{"name":"z"}]}""")]
    [InlineData("PreferSameNode", """{"forZones":[{"name":"z"}],"forNodes":[{"name":"n1"}]}""")]
    public void Endpoints_get_topology_hints_when_the_service_asks_for_them(string distribution, string? expected)
    {
        KubeObject service = Doc.Of($$$"""
            {"apiVersion":"v1","kind":"Service","metadata":{"name":"s","namespace":"default","uid":"s"},"spec":{"ports":[{"port":80}],"trafficDistribution":"{{{distribution}}}"}}
            """);
        KubeObject pod = YamlObject.Of("""
            metadata: {name: a, namespace: default, uid: a}
            spec: {nodeName: n1}
            status: {phase: Running, podIP: 10.0.0.1, conditions: [{type: Ready, status: "True"}]}
            """);
        SliceChanges changes = SlicePlan.Changes(service, EndpointPlan.Of(service, [pod], static _ => "z"), [], 100);
        Assert.Equal(expected, Assert.Single(changes.Create)["endpoints"]![0]!["hints"]?.ToJsonString());
    }
}
