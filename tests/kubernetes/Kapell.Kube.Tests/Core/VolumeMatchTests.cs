using Kapell.Core.Volumes;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Core;

public sealed class VolumeMatchTests
{
    [Theory]
    [InlineData("{resources: {requests: {storage: 1Gi}}}", "small")]
    [InlineData("{resources: {requests: {storage: 2Gi}}}", "large")]
    [InlineData("{resources: {requests: {storage: 1Gi}}, volumeAttributesClassName: gold}", "gold")]
    [InlineData("{resources: {requests: {storage: 1Gi}}, volumeAttributesClassName: silver}", null)]
    [InlineData("{resources: {requests: {storage: 1Gi}}, storageClassName: fast}", null)]
    public void The_smallest_matching_volume_is_chosen(string claim, string? expected)
    {
        KubeObject[] volumes =
        [
            Volume("large", "{capacity: {storage: 3Gi}}"), Volume("small", "{capacity: {storage: 1Gi}}"),
            Volume("gold", "{capacity: {storage: 1Gi}, volumeAttributesClassName: gold}"),
            Volume("taken", "{capacity: {storage: 1Gi}, claimRef: {name: other}}"),
        ];
        Assert.Equal(expected, VolumeMatch.Best(YamlObject.Of($"{{metadata: {{name: c}}, spec: {claim}}}"), volumes, null)?.Name);
    }

    private static KubeObject Volume(string name, string spec) =>
        YamlObject.Of($"{{metadata: {{name: {name}}}, spec: {spec}, status: {{phase: Available}}}}");
}
