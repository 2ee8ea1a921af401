using System.Text.Json.Nodes;
using Kapell.Kinds.Resources.Apps;
using Kapell.Kinds.Resources.Core;
using Xunit;

namespace Kapell.Kube.Tests.Registry;

public class PodWarningTests
{
    [Theory]
    [InlineData("""{"containers":[{"name":"c","env":[{"name":"A","value":"1"},{"name":"A","value":"2"}]}]}""",
        "spec.containers[0].env[1]: hides previous definition of \"A\", which may be dropped when using apply")]
    [InlineData("""{"nodeSelector":{"beta.kubernetes.io/os":"linux"}}""",
        "spec.nodeSelector[beta.kubernetes.io/os]: deprecated since v1.14; use \"kubernetes.io/os\" instead")]
    [InlineData("""{"containers":[{"ports":[{"containerPort":80,"protocol":"TCP"}]},{"ports":[{"containerPort":80,"protocol":"TCP"}]}]}""",
        "spec.containers[1].ports[0]: duplicate port definition with spec.containers[0].ports[0]")]
    [InlineData("""{"containers":[{"resources":{"limits":{"memory":"1m"}}}]}""",
        "spec.containers[0].resources.limits[memory]: fractional byte value \"1m\" is invalid, must be an integer")]
    [InlineData("""{"imagePullSecrets":[{"name":"a"},{"name":"a"}]}""", "spec.imagePullSecrets[1].name: duplicate name \"a\"")]
    [InlineData("""{"affinity":{"podAntiAffinity":{"requiredDuringSchedulingIgnoredDuringExecution":[{"topologyKey":"a"}]}}}""",
        "spec.affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].labelSelector: a null labelSelector results in "
            + "matching no pod")]
    public void A_likely_mistake_is_named_in_upstreams_words(string spec, string warning) =>
        Assert.Equal([warning], PodResource.Definition.Warnings!(new JsonObject { ["spec"] = JsonNode.Parse(spec) }));

    [Fact]
    public void A_variable_that_builds_on_its_first_value_is_no_mistake()
    {
        JsonObject template = JsonNode.Parse("""
            {"spec":{"template":{"spec":{"containers":[{"env":[{"name":"A","value":"1"},{"name":"A","value":"$(A)2"},{"name":"A","value":"$(A)"}]}]}}}}
            """)!.AsObject();
        Assert.Equal(
            ["spec.template.spec.containers[0].env[2]: hides previous definition of \"A\", which may be dropped when using apply"],
            DeploymentResource.Definition.Warnings!(template));
    }
}
