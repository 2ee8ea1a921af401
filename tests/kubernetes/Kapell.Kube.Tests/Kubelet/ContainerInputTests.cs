using System.Text.Json;
using Kapell.Kubelet;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Probing;
using Kapell.Kubelet.Runtime;
using Kapell.Machinery;
using Xunit;
using static Kapell.Kube.Tests.Kubelet.PodFixtures;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>The values, limits and requests that a container gets from the kubelet.</summary>
public sealed class ContainerInputTests
{
    [Fact]
    public void Only_a_probe_expands_variables()
    {
        ContainerSpec spec = Simple(extra: ""","env":[{"name":"A","value":"$(B)"},{"name":"B","valueFrom":{}}]""").Containers[0];
        JsonElement exec = JsonElement.Parse("""{"command":["$(A)|$(B)|$(C)|$$"]}""");
        Assert.Equal(["$(B)||$(C)|$"], Handlers.CommandOf(HandlerUse.Probe, exec, spec));
        Assert.Equal(["$(A)|$(B)|$(C)|$$"], Handlers.CommandOf(HandlerUse.Hook, exec, spec));
    }

    [Fact]
    public void Headers_may_repeat_describe_a_body_or_remove_a_default()
    {
        JsonElement get = JsonElement.Parse("""
            {"httpHeaders":[{"name":"X","value":"1"},{"name":"x","value":"2"},{"name":"Accept"},{"name":"Content-Type","value":"a/b"}]}
            """);
        string request = System.Text.Encoding.UTF8.GetString(HttpCalls.Request(HandlerUse.Hook, get, "pod.test", 80).Bytes);
        Assert.Contains("\r\nX: 1\r\nX: 2\r\nContent-Type: a/b\r\n", request, StringComparison.Ordinal);
        Assert.Contains("\r\nUser-Agent: kube-lifecycle/", request, StringComparison.Ordinal);
    }

    [Fact]
    public void Annotations_are_quoted_as_in_go()
    {
        Pod pod = Pod("{}", ""","annotations":{"a":"\u0007\u007f\u00a0"}""");
        KubeletOptions options = new() { NodeName = "n1", RuntimeEndpoint = "", RootDir = "", PodLogsDir = "" };
        Assert.Equal("a=\"\\a\\x7f\\u00a0\"", Downward.Field(pod, "metadata.annotations", [], options));
    }

    [Fact]
    public void A_linked_service_replaces_the_api_servers_of_the_same_name()
    {
        KubeObject own = new("""
            {"metadata":{"namespace":"a","name":"kubernetes"},"spec":{"clusterIP":"10.0.0.9","ports":[{"port":80}]}}
            """u8.ToArray());
        KubeObject api = new("""
            {"metadata":{"namespace":"default","name":"kubernetes"},"spec":{"clusterIP":"10.0.0.1","ports":[{"port":443}]}}
            """u8.ToArray());
        Assert.Equal(ServiceVariables.For("a", [own], links: true), ServiceVariables.For("a", [own, api], links: true));
        Assert.Equal("10.0.0.1", ServiceVariables.For("a", [own, api], links: false)["KUBERNETES_SERVICE_HOST"]);
    }

    [Fact]
    public void A_sidecar_is_not_the_first_victim_of_the_oom_killer()
    {
        Pod pod = Pod("""
            {"initContainers":[{"name":"s","restartPolicy":"Always"}],"containers":[{"resources":{"requests":{"memory":"250"}}}]}
            """);
        Assert.Equal(750, ResourceSettings.For(pod, pod.InitContainers[0], memoryCapacity: 1000, oomScoreMin: 0).OomScoreAdj);
    }

    [Fact]
    public void Cpu_shares_follow_a_limit_only_without_a_request()
    {
        Pod limited = Pod("""{"resources":{"limits":{"cpu":"2"}},"containers":[{"name":"a"}]}""");
        Assert.Equal(2048, ResourceSettings.For(limited, limited.Containers[0], memoryCapacity: 1000, oomScoreMin: 0).CpuShares);
        Pod idle = Simple(extra: ""","resources":{"requests":{"cpu":"0"},"limits":{"cpu":"2"}}""");
        Assert.Equal(2, ResourceSettings.ForPod(idle, pidsMax: 0).CpuShares);
    }
}
