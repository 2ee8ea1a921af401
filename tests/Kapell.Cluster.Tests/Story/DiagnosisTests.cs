using System.Text;
using Kapell.Machinery;
using Kapell.Story.Diagnosis;
using Kapell.Story.Texts;
using Xunit;

namespace Kapell.Cluster.Tests.Story;

public sealed class DiagnosisTests
{
    private const string Well = """{"metadata":{"name":"n"},"status":{"conditions":[{"type":"Ready","status":"True"}]}}""";
    private const string Silent =
        """{"metadata":{"name":"n"},"status":{"conditions":[{"type":"Ready","status":"Unknown","message":"no heartbeat"}]}}""";

    private readonly PodDiagnosis _english = new(new EnglishDiagnosis());

    [Theory]
    [InlineData("cannot get its image i:1", """{"waiting":{"reason":"ImagePullBackOff"}}""", "{}")]
    [InlineData("cannot start the command of container c", """{"waiting":{"reason":"RunContainerError"}}""", "{}")]
    [InlineData("cannot start the command of container c", """{"waiting":{"reason":"CrashLoopBackOff"}}""",
        """{"terminated":{"exitCode":127}}""")]
    [InlineData("is killed again and again: container c uses more memory than its limit", """{"waiting":{"reason":"CrashLoopBackOff"}}""",
        """{"terminated":{"exitCode":137,"reason":"OOMKilled"}}""")]
    [InlineData("crashes: container c ended with exit code 3", """{"waiting":{"reason":"CrashLoopBackOff"}}""",
        """{"terminated":{"exitCode":3}}""")]
    [InlineData("runs, but container c is not ready", """{"running":{}}""", "{}")]
    [InlineData("needs a ConfigMap or Secret that is not there", """{"waiting":{"reason":"CreateContainerConfigError"}}""", "{}")]
    public void A_container_that_does_not_run_has_one_reason(string expected, string state, string last) => Assert.Equal(expected,
        _english.Of(Pod("""{"nodeName":"n"}""", $$$"""
            {"phase":"Running","containerStatuses":[{"name":"c","image":"i:1","ready":false,"restartCount":1,"state":{{{state}}},"lastState":{{{last}}}}]}
            """), [], Object(Well)).Text);

    [Theory]
    [InlineData("has no node: none has enough room for its requests", "0/3 nodes are available: 3 Insufficient memory.")]
    [InlineData("has no node: the nodes have taints that it does not tolerate",
        "0/1 nodes are available: 1 node(s) had untolerated taint {a: b}.")]
    [InlineData("has no node: a volume claim of it is missing or has no volume", "persistentvolumeclaim \\\"x\\\" not found")]
    [InlineData("has no node: none fits", "0/1 nodes are available: 1 node(s) didn't match Pod's node affinity/selector.")]
    public void A_pod_without_a_node_has_the_schedulers_reason(string expected, string message)
    {
        Finding found = _english.Of(Pod("{}", $$"""
            {"phase":"Pending","conditions":[{"type":"PodScheduled","status":"False","message":"{{message}}"}]}
            """), [], null);
        Assert.Equal((expected, Health.Ill), (found.Text, found.Health));
        Assert.NotEmpty(found.Detail);
    }

    [Fact]
    public void A_failing_probe_is_reported_with_its_message()
    {
        Finding found = _english.Of(
            Pod("""{"nodeName":"n"}""", """{"phase":"Running","containerStatuses":[{"name":"c","ready":false,"state":{"running":{}}}]}"""),
            [Object("""{"metadata":{"name":"e"},"reason":"Unhealthy","message":"Readiness probe failed: refused"}""")], Object(Well));
        Assert.Equal(("fails the probe of container c", "Readiness probe failed: refused"), (found.Text, found.Detail));
    }

    [Fact]
    public void A_pod_on_an_unreachable_node_is_diagnosed_so_regardless_of_its_status()
    {
        KubeObject pod = Pod("""{"nodeName":"n"}""", """{"phase":"Running","conditions":[{"type":"Ready","status":"True"}]}""");
        Assert.Equal(("is on node n, which does not answer", "no heartbeat"),
            _english.Of(pod, [], Object(Silent)) is var found ? (found.Text, found.Detail) : default);
        Assert.Equal("노드 n에 있지만 그 노드가 응답하지 않습니다", new PodDiagnosis(new KoreanDiagnosis()).Of(pod, [], null).Text);
    }

    [Fact]
    public void A_rejected_pod_is_reported_with_its_reason() => Assert.Equal("has failed (OutOfcpu)",
        _english.Of(Pod("""{"nodeName":"n"}""", """{"phase":"Failed","reason":"OutOfcpu"}"""), [], Object(Well)).Text);

    private static KubeObject Pod(string spec, string status) =>
        Object($$"""{"metadata":{"name":"p","namespace":"default"},"spec":{{spec}},"status":{{status}} }""");

    private static KubeObject Object(string json) => new(Encoding.UTF8.GetBytes(json));
}
