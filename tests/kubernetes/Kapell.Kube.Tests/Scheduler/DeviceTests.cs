using Xunit;

namespace Kapell.Kube.Tests.Scheduler;

/// <summary>Tests which nodes can satisfy a ResourceClaim.</summary>
public sealed class DeviceTests
{
    private const string Cluster = """
        kind: Node
        metadata: {name: a}
        status: {allocatable: {cpu: '2', memory: 4Gi, pods: '10'}}
        ---
        kind: Node
        metadata: {name: b, labels: {rack: one}}
        status: {allocatable: {cpu: '2', memory: 4Gi, pods: '10'}}
        ---
        kind: DeviceClass
        metadata: {name: gpu}
        spec: {selectors: [{cel: {expression: device.driver == 'gpu.example.com'}}]}
        ---
        kind: ResourceSlice
        metadata: {name: big}
        spec:
          driver: gpu.example.com
          nodeName: b
          pool: {name: b, generation: 2, resourceSliceCount: 1}
          devices:
          - {name: d0, attributes: {model: {string: big}, made.example.com/year: {int: 2025}, firmware: {version: 1.10.0}}, capacity: {memory: {value: 40Gi}}}
          - {name: d1, attributes: {model: {string: small}, firmware: {version: 1.9.0}}, capacity: {memory: {value: 10Gi}}}
        ---
        kind: ResourceSlice
        metadata: {name: old}
        spec: {driver: gpu.example.com, nodeName: b, pool: {name: b, generation: 1, resourceSliceCount: 1}, devices: [{name: d2}, {name: d3}]}
        ---
        kind: ResourceSlice
        metadata: {name: other}
        spec: {driver: nic.example.com, nodeSelector: {nodeSelectorTerms: [{matchExpressions: [{key: rack, operator: Exists}]}]}, pool: {name: n, generation: 1, resourceSliceCount: 1}, devices: [{name: d0}]}
        ---

        """;

    private const string UsesClaim = "{resourceClaims: [{name: g, resourceClaimName: c}], containers: [{name: a}]}";
    private const string None = "0/2 nodes are available: 2 cannot allocate all claims.";

    [Theory]
    [InlineData("{requests: [{name: r, exactly: {deviceClassName: gpu}}]}", "b")]
    [InlineData("{requests: [{name: r, exactly: {deviceClassName: gpu, count: 2}}]}", "b")]
    [InlineData("{requests: [{name: r, exactly: {deviceClassName: gpu, count: 3}}]}", None)]
    [InlineData("{requests: [{name: r, exactly: {deviceClassName: gpu, allocationMode: All}}]}", "b")]
    [InlineData("{requests: [{name: r, exactly: {deviceClassName: gpu, allocationMode: All}}, {name: s, exactly: {deviceClassName: gpu}}]}",
        None)]
    [InlineData("{requests: [{name: r, firstAvailable: [{name: many, deviceClassName: gpu, count: 9}, {name: one, deviceClassName: "
        + "gpu}]}]}", "b")]
    [InlineData("{requests: [{name: r, exactly: {deviceClassName: gpu, count: 2}}], constraints: [{matchAttribute: "
        + "gpu.example.com/model}]}", None)]
    [InlineData("{requests: [{name: r, exactly: {deviceClassName: gpu, count: 2}}], constraints: [{distinctAttribute: "
        + "gpu.example.com/model}]}", "b")]
    [InlineData("{requests: [{name: r, exactly: {deviceClassName: gpu, adminAccess: true}}]}", "b")]
    [InlineData("{requests: [{name: r, exactly: {deviceClassName: tpu}}]}",
        "0/2 nodes are available: 2 claim default/c, request r: there is no device class tpu.")]
    public async Task Claims_are_allocated_as_requested(string devices, string places) =>
        Assert.Equal(places, await PlacementLab.PlacesAsync(
            $"{Cluster}kind: ResourceClaim\nmetadata: {{name: c, uid: c, namespace: default}}\nspec: {{devices: {devices}}}", UsesClaim));

    [Theory]
    [InlineData("device.attributes['gpu.example.com'].model == 'big'", "b")]
    [InlineData("device.attributes['gpu.example.com'].model == 'huge'", None)]
    [InlineData("'year' in device.attributes['made.example.com'] && device.attributes['made.example.com'].year > 2024", "b")]
    [InlineData("has(device.attributes['nobody.example.com'].year)", None)]
    [InlineData("device.capacity['gpu.example.com'].memory.compareTo(quantity('20Gi')) > 0", "b")]
    [InlineData("device.attributes['gpu.example.com'].firmware.isGreaterThan(semver('1.9.5'))", "b")]
    [InlineData("device.attributes['gpu.example.com'].firmware.compareTo(semver('1.10.0')) > 0", None)]
    public async Task Selectors_see_attributes_and_capacity(string expression, string places) =>
    Assert.Equal(places, await PlacementLab.PlacesAsync(
        $"{Cluster}kind: ResourceClaim\nmetadata: {{name: c, uid: c, namespace: default}}\nspec:\n  devices:\n    requests:\n    - name: "
            + $"r\n      exactly:\n        deviceClassName: gpu\n        selectors:\n        - cel:\n            expression: "
            + $"\"{expression}\"",
        UsesClaim));

    [Fact]
    public async Task Devices_of_other_claims_are_unavailable_and_an_allocated_claim_keeps_its_node()
    {
        const string Two = "kind: ResourceClaim\nmetadata: {name: c, uid: c, namespace: default}\nspec: {devices: {requests: [{name: r, "
            + "exactly: {deviceClassName: gpu, count: 2}}]}}\n";
        const string Other = """
            ---
            kind: ResourceClaim
            metadata: {name: other, uid: other, namespace: default}
            status: {allocation: {devices: {results: [{request: r, driver: gpu.example.com, pool: b, device: d1}]}, nodeSelector: {nodeSelectorTerms: [{matchFields: [{key: metadata.name, operator: In, values: [b]}]}]}}}
            """;
        Assert.Equal("b", await PlacementLab.PlacesAsync(Cluster + Two, UsesClaim));
        Assert.Equal(None, await PlacementLab.PlacesAsync(Cluster + Two + Other, UsesClaim));
        Assert.Equal("b", await PlacementLab.PlacesAsync(Cluster + Other[4..],
            UsesClaim.Replace("resourceClaimName: c", "resourceClaimName: other", StringComparison.Ordinal)));
        Assert.Equal(
            "0/2 nodes are available: 2 waiting for the claim of \"g\" to be made from its template.",
            await PlacementLab.PlacesAsync(Cluster,
                "{resourceClaims: [{name: g, resourceClaimTemplateName: t}], containers: [{name: a}]}"));
    }
}
