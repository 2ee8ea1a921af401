using System.Text;
using System.Text.Json.Nodes;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Volumes;
using Kapell.Machinery;
using Kapell.Machinery.Yaml;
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
    [InlineData(""" "containers": [{"resources": {"requests": {"memory": "2Gi"}}}] """, "", "it has too little memory left for db-0")]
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

    [Fact]
    public void A_pod_does_not_go_beside_one_that_shuns_it()
    {
        KubeObject[] nodes = [Node("one"), Node("two")];
        NodeFit fit = new([Pod("db-0", "")], [Pod("report", $""" "nodeName": "two", {Apart} """)], nodes);
        Assert.Equal((null, "the pod db-0 must not run beside report"), (fit.WhyNot(nodes[0]), fit.WhyNot(nodes[1])));
    }

    [Fact]
    public void A_pod_follows_its_companion_unless_that_leaves_too()
    {
        const string Beside = """
            affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [
              {topologyKey: host, labelSelector: {matchLabels: {app: db}}}]}}
            """;
        KubeObject[] nodes = [Node("one"), Node("two")];
        KubeObject web = Parse($"{{metadata: {{name: web, uid: web}}, spec: {{nodeName: one, {Beside}}}}}");
        KubeObject db = Pod("db-0", """ "nodeName": "one" """);

        Assert.Equal("the pod web must run beside db-0, so move that first", new NodeFit([web], [db], nodes).WhyNot(nodes[1]));
        Assert.Null(new NodeFit([web], [db], nodes) { Leaving = "one" }.WhyNot(nodes[1]));
        Assert.True(new NodeFit([db], [web], nodes).IsAwaitedOn("one"));
        Assert.False(new NodeFit([db], [web], nodes).IsAwaitedOn("two"));
    }

    [Fact]
    public void Neither_a_rollout_nor_Jobs_that_wait_for_a_dead_node_prevent_a_move()
    {
        static KubeObject Waiting(string kind, string owner, string hash, string host) => Parse($$"""
            {metadata: {name: {{owner}}-x, uid: {{owner}}-x, labels: {pod-template-hash: {{hash}} },
               ownerReferences: [{kind: {{kind}}, name: {{owner}}, uid: {{owner}}, controller: true}]},
             spec: {nodeSelector: {host: {{host}} }, containers: [{resources: {requests: {memory: 2Gi} } }]} }
            """);
        ClaimGroup Group(string selected) => new([], [Waiting("ReplicaSet", "web-old", "old", "dead"),
            Waiting("ReplicaSet", "web-new", "new", selected), Waiting("Job", "dump-1", "a", "dead"), Waiting("Job", "dump-2", "a", "two")])
        {
            Planned = [Parse($"{{metadata: {{name: of web}}, spec: {{restartPolicy: Always, nodeSelector: {{host: {selected}}}}}}}")],
        };
        KubeObject target = Node("two");

        Assert.Null(new NodeFit(Successors.Of(Group("two")), [], [target]).WhyNot(target));
        Assert.EndsWith("selects other nodes", new NodeFit(Successors.Of(Group("dead")), [], [target]).WhyNot(target),
            StringComparison.Ordinal);
    }

    [Fact]
    public void Replicas_stay_spread()
    {
        KubeObject[] nodes = [Node("one"), Node("two")];
        KubeObject moving = Pod("db-0", """
            "topologySpreadConstraints": [{"maxSkew": 1, "topologyKey": "host", "whenUnsatisfiable": "DoNotSchedule",
              "labelSelector": {"matchLabels": {"app": "db"}}}]
            """);
        KubeObject[] present = [Pod("db-1", """ "nodeName": "two" """)];

        Assert.Null(new NodeFit([moving], present, nodes).WhyNot(nodes[0]));
        Assert.Equal("the pod db-0 would break its topology spread constraint", new NodeFit([moving], present, nodes).WhyNot(nodes[1]));
        Assert.Null(new NodeFit([moving], present, nodes) { Leaving = "one" }.WhyNot(nodes[1]));
    }

    [Theory]
    [InlineData("", "", null)]
    [InlineData("paused: 'true'", "", "the pod web-a-2 selects other nodes")]
    [InlineData("", "host: dead", "the pod of nightly selects other nodes")]
    public void An_evicted_pod_counts_once_and_by_the_template_in_force(string annotation, string cronSelector, string? refusal)
    {
        static KubeObject Web(int number, string more) => Parse($$"""
            {metadata: {name: web-a-{{number}}, uid: '{{number}}', labels: {pod-template-hash: a},
               ownerReferences: [{kind: ReplicaSet, name: web-a, uid: a, controller: true}], {{more}} },
             spec: {nodeSelector: {host: dead}, containers: [{resources: {requests: {memory: 2Gi} } }]} }
            """);
        ClaimGroup group = new([], [Web(2, ""), Web(1, "deletionTimestamp: '2027-01-01T00:00:00Z'")])
        {
            Planned =
            [
                Parse($"{{metadata: {{name: of web, annotations: {{{annotation}}}}}, spec: {{restartPolicy: Always}}}}"),
                Parse($"{{metadata: {{name: of nightly}}, spec: {{restartPolicy: Never, nodeSelector: {{{cronSelector}}}}}}}"),
            ],
        };
        KubeObject target = Node("two");

        Assert.Equal(refusal, new NodeFit(Successors.Of(group), [], [target]).WhyNot(target));
    }

    private static KubeObject Parse(string yaml) => KubeObject.From(YamlToJson.Convert(Encoding.UTF8.GetBytes(yaml), out _)!.AsObject());

    private static KubeObject Node(string name) => Parse($$"""
        {metadata: {name: {{name}}, labels: {host: {{name}} } },
         status: {conditions: [{type: Ready, status: 'True'}], allocatable: {memory: 2Gi} } }
        """);

    private static KubeObject Pod(string name, string spec) => KubeObject.From(JsonNode.Parse($$"""
        {"metadata": {"name": "{{name}}", "uid": "{{name}}", "labels": {"app": "db"} }, "spec": { {{spec}} } }
        """)!);
}
