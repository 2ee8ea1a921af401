using System.Text.Json.Nodes;
using Kapell.Cluster.Objects;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class TunnelCheckTests
{
    [Theory]
    [InlineData("10.9.0.2:10250", true)]
    [InlineData("10.9.0.2:10250 10.244.1.1:9", false)] // a policy closes the pod
    [InlineData("10.9.0.2:10250 10.244.1.5:9", false)] // a firewall closes the bridge
    [InlineData("", false)] // the machine is off
    public async Task A_node_is_named_only_if_it_answers_and_nothing_behind_the_tunnel_does(string answering, bool isNamed)
    {
        KubeObject node = Parse("""
            {"metadata": {"name": "two"}, "spec": {"podCIDR": "10.244.1.0/24"},
             "status": {"conditions": [{"type": "Ready", "status": "True"}], "daemonEndpoints": {"kubeletEndpoint": {"Port": 10250}},
                        "addresses": [{"type": "InternalIP", "address": "10.9.0.2"}]}}
            """);
        KubeObject pod = Parse("""
            {"metadata": {"name": "web"}, "spec": {"nodeName": "two"},
             "status": {"conditions": [{"type": "Ready", "status": "True"}], "podIP": "10.244.1.5"}}
            """);
        TunnelCheck check = new(target => Task.FromResult(answering.Split(' ').Contains($"{target}")));

        Assert.Equal(isNamed ? 1 : 0, (await check.FindAsync([node], [pod])).Length);
        Assert.Empty(await check.FindAsync([node], []));
    }

    private static KubeObject Parse(string json) => KubeObject.From(JsonNode.Parse(json)!.AsObject());
}
