using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Machinery;
using Microsoft.Extensions.Time.Testing;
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

    [Theory]
    [InlineData("", true)]
    [InlineData("10.244.1.1:9", false)]
    [InlineData("10.244.1.5:9", false)]
    public async Task A_worker_names_a_ready_peer_whose_pods_stay_silent(string answering, bool isNamed)
    {
        const string Ready = """ "conditions": [{"type": "Ready", "status": "True"}] """;
        CancellationToken none = TestContext.Current.CancellationToken;
        await using LoopbackServer server = new();
        await server.StartAsync();
        await server.Client.CreateAsync(Resources.Nodes, "",
            JsonNode.Parse($$"""{"metadata": {"name": "two"}, "spec": {"podCIDR": "10.244.1.0/24"}, "status": { {{Ready}} } }""")!, none);
        await server.Client.CreateAsync(Resources.ServiceAccounts, "default", JsonNode.Parse("""{"metadata": {"name": "web"}}""")!, none);
        KubeObject pod = await server.Client.CreateAsync(Resources.Pods, "default", JsonNode.Parse("""
            {"metadata": {"name": "web"},
             "spec": {"nodeName": "two", "serviceAccountName": "web", "containers": [{"name": "a", "image": "a"}]}}
            """)!, none);
        await server.Client.PatchAsync(Resources.Pods, pod.Key, PatchKind.Merge,
            JsonNode.Parse($$"""{"status": { {{Ready}}, "podIP": "10.244.1.5"} }""")!, RequestOptions.For("status"), none);
        FakeTimeProvider time = new();
        PeerTunnels peers = new("three", new TunnelCheck(target => Task.FromResult($"{target}" == answering)), time);
        await peers.CheckAsync(server.Client, none);
        time.Advance(TimeSpan.FromMinutes(2));

        Exception? fault = await Record.ExceptionAsync(() => peers.CheckAsync(server.Client, none));

        Assert.Equal(isNamed ? "the pods of two cannot be reached from three" : null, (fault as UpException)?.Why ?? fault?.Message);
    }

    private static KubeObject Parse(string json) => KubeObject.From(JsonNode.Parse(json)!.AsObject());
}
