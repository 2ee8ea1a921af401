using Kapell.Client;
using Kapell.Machinery;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests.FirstLight;

/// <summary><c>kapell up</c> and <c>kapell status</c>.</summary>
[Collection(Lanes.FirstLightOwnClusters)]
public sealed class UpTests() : FirstLightTest(shared: null)
{
    [Fact(Explicit = true)]
    public async Task A_new_cluster_is_well_and_refuses_a_second_start()
    {
        Assert.True((await Cluster.GetAsync(Resources.Nodes, Node)).Is("Ready"));
        await new ClusterApi(Client, "default").UntilAsync(Resources.ServiceAccounts, "default", static _ => true);
        await Machine.UntilAsync("API .* well", "kapell status");
        await Machine.UntilAsync(
            "API .* well(?s:.*)^pods +only the user who started the cluster", $"{AsNobody} kapell status --data-dir {Data}");
        await Machine.RefusesAsync("another kapell", "kapell up --offline");
        await Machine.RefusesAsync("port 6443 is taken", "kapell up --offline --data-dir /tmp/b --etcd-port=22379 --etcd-peer-port=22380");
    }

    [Fact(Explicit = true)]
    public async Task A_kill_loses_no_acknowledged_write_and_restarts_no_container()
    {
        KubeObject[] before = await Task.WhenAll(RunPodAsync("one", Nginx), RunPodAsync("two", Nginx));
        string[] written = [.. Enumerable.Range(10, 20).Select(static number => $"load-{number}")];
        foreach (string name in written)
        {
            await Api.CreateAsync($$"""{apiVersion: v1, kind: ConfigMap, metadata: {name: {{name}}, labels: {load: a} } }""");
        }

        await Lab.SignalAsync(Node, "KILL");
        await Wait.ForAsync(() => Machine.TryAsync("kapell status"), static status => status.ExitCode == 3);
        await Machine.RunAsync(Up);
        Assert.Equal(written, (await Api.ListAsync(Resources.ConfigMaps, "load")).Select(static map => map.Name));

        // A new pod shows that the kubelet has synchronized.
        await RunPodAsync("later", Nginx);
        foreach (KubeObject pod in before)
        {
            await Kubectl.SaysAsync($"^{pod.Name}$", $"exec {pod.Name} -- hostname");
            Assert.Equal(pod.Container().Text("containerID"), (await Api.UntilReadyAsync(pod.Name)).Container().Text("containerID"));
        }
    }
}
