using System.Text.Json.Nodes;
using Kapell.ApiServer.Authorization;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Admission;

public class NodeRightsTests
{
    [Theory]
    [InlineData("""{}""", "Running", true)]
    [InlineData("""{}""", "Succeeded", true)]
    [InlineData("""{"kubernetes.io/config.mirror":"x"}""", "Running", false)]
    public void A_node_reads_what_its_pods_need_until_they_are_deleted(string annotations, string phase, bool may)
    {
        KubeObject pod = KubeObject.From(JsonNode.Parse($$$"""
            {"metadata":{"name":"p","namespace":"d","annotations":{{{annotations}}}},"status":{"phase":"{{{phase}}}"},
            "spec":{"nodeName":"n","containers":[{"name":"c","envFrom":[{"secretRef":{"name":"s"}}]}]}}
            """)!.AsObject());
        NodeGraph graph = new();
        graph.Set(pod);
        Assert.Equal(may, graph.Refers("n", "secrets", "d", "s"));
        Assert.True(graph.RunsPod("n", pod.Key));
        graph.Remove(pod.Key);
        Assert.False(graph.Refers("n", "secrets", "d", "s"));
    }
}
