using System.Text;
using System.Text.Json.Nodes;
using Kapell.Autoscaler.Groups;
using Kapell.Autoscaler.Status;
using Kapell.Machinery;
using Kapell.Machinery.Yaml;
using Xunit;

namespace Kapell.Kube.Tests.Autoscaler;

public sealed class StatusReportTests
{
    private static readonly DateTimeOffset Now = new(2026, 1, 1, 0, 0, 0, TimeSpan.Zero);

    [Fact]
    public void The_state_is_yaml_with_upstreams_fields()
    {
        KubeObject node = YamlObject.Of("{metadata: {name: a}, status: {conditions: [{type: Ready, status: 'True'}]}}");
        GroupState group = new FakeGroup("g: 1", 1, 5).With("cpu: '1'", 3, node);
        StatusReport report = new();
        _ = report.Write(new RoundResult([group], [], new Dictionary<string, int>()), new ObjectKey("kube-system", "s"), Now);
        JsonObject map = report.Write(new RoundResult([group], [], new Dictionary<string, int> { ["g: 1"] = 1 }),
            new ObjectKey("kube-system", "s"), Now.AddMinutes(1));
        JsonNode status = YamlToJson.Convert(Encoding.UTF8.GetBytes((string)map["data"]!["status"]!), out _)!;
        JsonNode shown = status["nodeGroups"]![0]!;
        Assert.Equal(("Running", "g: 1", 3L, 1L, 5L),
            ((string?)status["autoscalerStatus"], (string?)shown["name"], (long)shown["health"]!["cloudProviderTarget"]!,
                (long)shown["health"]!["minSize"]!, (long)shown["health"]!["maxSize"]!));
        Assert.Equal((1L, 2L), ((long)shown["health"]!["nodeCounts"]!["registered"]!["ready"]!,
            (long)status["clusterWide"]!["health"]!["nodeCounts"]!["unregistered"]!));
        Assert.Equal(("InProgress", "2026-01-01T00:00:00Z"),
            ((string?)shown["scaleUp"]!["status"], (string?)shown["scaleUp"]!["lastTransitionTime"]));
        Assert.Equal(("CandidatesPresent", "2026-01-01T00:01:00Z"),
            ((string?)shown["scaleDown"]!["status"], (string?)shown["scaleDown"]!["lastTransitionTime"]));
    }
}
