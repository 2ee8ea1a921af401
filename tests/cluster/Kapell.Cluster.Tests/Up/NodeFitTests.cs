using System.Text.Json.Nodes;
using Kapell.Cluster.Volumes;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class NodeFitTests
{
    private const string Apart = """
        "affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [
          {"topologyKey": "host", "labelSelector": {"matchLabels": {"app": "db"}}}]}}
        """;

    private const string Tainted = """ "taints": [{"key": "gpu", "effect": "NoSchedule"}] """;

    [Theory]
    [InlineData("", "", null)]
    [InlineData("", """ "unschedulable": true """, "it is cordoned")]
    [InlineData(""" "nodeSelector": {"host": "one"} """, "", "the pod db-0 selects other nodes")]
    [InlineData("", Tainted, "the pod db-0 does not tolerate its taint gpu")]
    [InlineData(""" "tolerations": [{"operator": "Exists"}] """, Tainted, null)]
    [InlineData(Apart, "", "the pod db-0 must not run beside db-1")]
    [InlineData(""" "containers": [{"resources": {"requests": {"memory": "1Gi"}}}] """, "", null)]
    [InlineData(""" "containers": [{"resources": {"requests": {"memory": "2Gi"}}}] """, "", "it has too little memory left")]
    [InlineData(""" "containers": [{"ports": [{"hostPort": 80}]}] """, "", "its host port 80 is taken")]
    [InlineData(""" "containers": [{"ports": [{"hostPort": 81}]}] """, "", null)]
    public void A_volume_goes_only_where_its_pods_can_run(string pod, string node, string? refusal)
    {
        KubeObject moving = Pod("db-0", pod);
        KubeObject present = Pod("db-1", """
            "nodeName": "two", "containers": [{"ports": [{"hostPort": 80}], "resources": {"requests": {"memory": "1Gi"}}}]
            """);
        KubeObject target = KubeObject.From(JsonNode.Parse($$"""
            {"metadata": {"name": "two", "labels": {"host": "two"} }, "spec": { {{node}} },
             "status": {"conditions": [{"type": "Ready", "status": "True"}], "allocatable": {"memory": "2Gi"} } }
            """)!);
        Assert.Equal(refusal, new NodeFit([moving], [moving, present], [target]).WhyNot(target));
    }

    private static KubeObject Pod(string name, string spec) => KubeObject.From(JsonNode.Parse($$"""
        {"metadata": {"name": "{{name}}", "uid": "{{name}}", "labels": {"app": "db"} }, "spec": { {{spec}} } }
        """)!);
}
