using System.Text.Json.Nodes;
using Kapell.Autoscaler;
using Kapell.Kube.Tests.Scheduler;
using Kapell.Kubelet.Simulation.Fleet;
using Kapell.Machinery;
using Microsoft.Extensions.Logging.Abstractions;
using Xunit;

namespace Kapell.Kube.Tests.Autoscaler;

/// <summary>
/// Runs the autoscaler from its command line, with simulated nodes that it requests through upstream's provider protocol.
/// </summary>
public sealed class AutoscalerRunTests
{
    private const string Replicas = "/apis/apps/v1/namespaces/default/replicasets";

    [Fact]
    public async Task Nodes_are_added_for_pending_pods_and_removed_when_unneeded()
    {
        await using SchedulerRun run = await SchedulerRun.StartAsync("");
        run.StartControllers("replicaset", "nodelifecycle");
        string socket = "unix://" + run.FileOf("machines.sock");
        await File.WriteAllTextAsync(run.FileOf("machines.yaml"), "address: " + socket, TestContext.Current.CancellationToken);
        run.Start(SimulatedNodesCommand.RunAsync, "--nodes=0", "--max-nodes=3", "--node-cpu=2", "--node-memory=4Gi",
            "--provider-address=" + socket);
        await run.SendAsync(HttpMethod.Post, Replicas, """
            {"metadata":{"name":"web"},"spec":{"replicas":3,"selector":{"matchLabels":{"app":"web"}},"template":{"metadata":{"labels":{"app":"web"}},
             "spec":{"tolerations":[{"key":"kapell.io/simulated","operator":"Exists"}],"containers":[{"name":"a","image":"x","resources":{"requests":{"cpu":"900m"}}}]}}}}
            """);

        // All pods must be unschedulable before the first scan, so that the autoscaler computes the full number of nodes.
        await run.UntilAsync("/api/v1/namespaces/default/pods", static p => p["items"]!.AsArray().Count(static i =>
            (i!["status"].Array("conditions") ?? []).Any(static c => c.Text("reason") == "Unschedulable")) == 3);
        run.Start(
            AutoscalerCommand.RunAsync, "--cloud-config=" + run.FileOf("machines.yaml"), "--address=", "--leader-elect=false",
            "--scan-interval=100ms", "--scale-down-delay-after-add=0s",
            "--scale-down-unneeded-time=300ms", "--scale-down-unready-time=1m", "--node-delete-delay-after-taint=0s",
            "--scale-down-delay-after-failure=0s");
        await run.UntilAsync(Replicas + "/web", static r => r["status"] is JsonObject s && (int?)s["readyReplicas"] == 3);
        Assert.Equal(2, Count(await run.UntilAsync("/api/v1/nodes", static _ => true)));
        await run.UntilAsync("/api/v1/namespaces/default/events",
            static e => e["items"]!.AsArray().Any(static i => i.Text("reason") == "TriggeredScaleUp"
            && i.Text("message") == "pod triggered scale-up: [{simulated 0->2 (max: 3)}]"));

        await run.SendAsync(HttpMethod.Patch, Replicas + "/web", """{"spec":{"replicas":0}}""");
        await run.UntilAsync("/api/v1/nodes", static n => Count(n) == 0);
        await run.UntilAsync("/api/v1/namespaces/kube-system/configmaps/cluster-autoscaler-status",
            static c => c["data"].Text("status").Contains("cloudProviderTarget: 0", StringComparison.Ordinal));
    }

    [Theory]
    [InlineData("0.0.0.0:8086")]
    [InlineData("[::]:8086")]
    [InlineData("machines:8086")]
    public async Task The_provider_of_simulated_nodes_listens_only_on_loopback(string address)
    {
        string kubeconfig = Path.GetTempFileName();
        await File.WriteAllTextAsync(
            kubeconfig, "{clusters: [{name: c, cluster: {server: 'https://127.0.0.1:1'}}], users: [{name: u, user: {}}], contexts: [{name: "
                + "x, context: {cluster: c, user: u}}], current-context: x}",
            TestContext.Current.CancellationToken);
        using StringWriter output = new();
        int code = await SimulatedNodesCommand.RunAsync(
            ["--kubeconfig", kubeconfig, "--provider-address", address], TimeProvider.System, 1, NullLoggerFactory.Instance, output,
            TestContext.Current.CancellationToken);
        File.Delete(kubeconfig);
        Assert.Equal(2, code);
        Assert.Contains("any of its clients may add and remove nodes", output.ToString(), StringComparison.Ordinal);
    }

    private static int Count(JsonObject list) => list["items"]!.AsArray().Count;
}
