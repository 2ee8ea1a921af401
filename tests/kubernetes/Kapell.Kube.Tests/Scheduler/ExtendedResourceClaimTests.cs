using Kapell.Core.Devices;
using Kapell.Core.Quotas;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Scheduler;

/// <summary>Tests that a user gains no devices and no quota by marking a claim as the scheduler's claim for extended resources.</summary>
public sealed class ExtendedResourceClaimTests
{
    [Theory]
    [InlineData("", "own", 0)]
    [InlineData("{uid: own}", "own", 0)]
    [InlineData("{uid: other}", null, 1)]
    [InlineData("{uid: own}, {uid: other}", null, 1)]
    public void A_claim_that_another_pod_uses_is_an_ordinary_claim(string consumers, string? owner, long charged)
    {
        KubeObject claim = Claim(consumers);
        Assert.Equal((owner, charged), (ExtendedResourceClaim.PodOf(claim)?.Uid, Charged(claim, node: "")));
    }

    [Fact]
    public void A_bound_pod_discounts_only_the_claim_that_its_status_names() => Assert.Equal(1, Charged(Claim(""), node: "n1"));

    private static KubeObject Claim(string consumers) => YamlObject.Of($$"""
        metadata:
          name: c
          annotations: {{{ExtendedResourceClaim.Annotation}}: "true"}
          ownerReferences: [{kind: Pod, name: p, uid: own, controller: true}]
        spec: {devices: {requests: [{name: r, exactly: {deviceClassName: gpu, allocationMode: ExactCount, count: 1} }] } }
        status: {reservedFor: [{{consumers}}]}
        """);

    private static long Charged(KubeObject claim, string node) => ExtendedDeviceQuota.Of(claim,
        static _ => YamlObject.Of("{metadata: {name: gpu}, spec: {extendedResourceName: a.example/gpu}}"),
        _ => YamlObject.Of($$"""
            metadata: {name: p, uid: own}
            spec: {nodeName: "{{node}}", containers: [{name: a, resources: {requests: {a.example/gpu: "1"} } }]}
            """))["requests.a.example/gpu"].Value;
}
