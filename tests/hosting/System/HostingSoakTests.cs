using System.Diagnostics;
using Kapell.Machinery;
using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests.Hosting;

/// <summary>Hosted clusters under load and on machines that fail. Each test has a lab of its own.</summary>
[Trait(Suite.Name, Suite.Soak)]
[Collection(Lanes.Alone)]
public sealed class HostingSoakTests
{
    private static readonly TimeSpan LoadMax = TimeSpan.FromMinutes(30);

    [Fact(Explicit = true)]
    public Task A_cluster_grows_to_twenty_thousand_pods_and_three_replicas_and_shrinks_again() => HostingLab.RunAsync(static async lab =>
    {
        // An emptied cluster needs at most 256Mi, and a request falls only when half of it would do.
        const long SmallBytesMax = 448 << 20;
        static long RequestedBytes(KubeObject cluster) => Quantity.Parse(cluster.Status.Get("requests").Text("memory")).Value;
        HostedCluster shop =
            await lab.Cluster("shop").ApplyAsync("memory: 4Gi, storageMax: 8Gi, nodeGroups: [{name: a, kind: Simulated, max: 250}]");
        await using SteadyWriter writer = shop.StartWriter(pauseSeconds: 1);

        await shop.Inside.RunAsync("kubectl create deployment load --image nginx --replicas 20000");
        await shop.Inside.UntilReplicasAsync("deployment load", 20000, LoadMax);
        await lab.Server.UntilObjectsAsync("cluster shop", static found => RequestedBytes(found[0]) > SmallBytesMax, LoadMax);
        await shop.PatchAsync("replicas: 3");
        await shop.UntilAsync(static row => row.HasThreeReplicas, LoadMax);
        await shop.Inside.UntilAsync("kubectl scale deployment load --replicas 0");
        await shop.Inside.UntilNoneAsync("nodes", LoadMax);
        await lab.Server.UntilObjectsAsync("cluster shop", static found => RequestedBytes(found[0]) <= SmallBytesMax, LoadMax);
        await shop.AssertHasWritesAsync(writer);
        string steps = await lab.Server.RunAsync("kubectl get events --field-selector involvedObject.kind=Cluster");
        TestContext.Current.TestOutputHelper?.WriteLine(steps);
    });

    [Fact(Explicit = true)]
    public Task Three_replicas_survive_the_loss_of_the_active_ones_machine_and_an_upgrade() => HostingLab.RunAsync(static async lab =>
    {
        await lab.Server.RunAsync("kubectl cordon server");
        HostedCluster guest = await lab.Cluster("guest").CreateAsync("--replicas 3");
        await guest.UntilAsync(static row => row.IsHealthy);
        await using SteadyWriter writer = guest.StartWriter(pauseSeconds: 0.2);
        await writer.GoesOnAsync();

        KubeObject active = await guest.ActivePodAsync();
        await lab.Machines.LabAsync("kill", active.Spec.Text("nodeName"));
        long lost = Stopwatch.GetTimestamp();
        await writer.GoesOnAsync();
        TestContext.Current.TestOutputHelper?.WriteLine($"writes paused for {writer.LongestGap(lost)}");
        await guest.UntilAsync(row => row.Is("Ready", $"replica {active.Name}"));
        await lab.Machines.LabAsync("start", active.Spec.Text("nodeName"));
        await guest.UntilAsync(static row => row is { IsHealthy: true, Version: "test" });

        await lab.AddVersionAsync("next");
        await guest.PatchAsync("version: next, maintenanceWindow: {schedule: '* * * * *'}");
        await guest.UntilAsync(static row => row is { IsHealthy: true, Version: "next" });
        await guest.AssertHasWritesAsync(writer);
    }, nodes: 3);

    [Fact(Explicit = true)]
    public async Task Three_replicas_answer_within_fifteen_seconds_of_the_loss_of_a_managing_server()
    {
        string[] servers = ["server1", "server2", "server3"];
        await using MachineLab lab = new();
        await lab.LabAsync("up", "--servers=3", "--nodes=0", "--images", await NodeImage.FolderAsync());
        string own = await lab.On("server1").RunAsync("kubectl get node server1 -ojsonpath={.status.addresses[0].address}");
        string shared = own[..own.LastIndexOf('.')] + ".200";
        foreach (string server in servers)
        {
            await lab.SignalAsync(server, "TERM");
            await lab.On(server).RunAsync($"kapell up {MachineLab.StartFlags} {HostingLab.Flags} --virtual-ip {shared}");
        }

        await Task.WhenAll(servers.Select(server => HostingLab.PullImageAsync(lab, server)));
        await HostingLab.ExplainFailureAsync(lab, servers, () => LosesEachServerAsync(lab, servers));
    }

    private static async Task LosesEachServerAsync(MachineLab lab, string[] servers)
    {
        await new HostedCluster(lab, "server1", "shop").ApplyAsync("replicas: 3");
        foreach ((string victim, string witness) in servers.Zip([.. servers[1..], servers[0]]))
        {
            // Each server in turn, so the manager, the virtual IP and the active replica are each lost at least once.
            HostedCluster shop = new(lab, witness, "shop");
            await shop.UntilAsync(static row => row.IsHealthy);
            await shop.LogInAsync();
            await using SteadyWriter writer = shop.StartWriter(pauseSeconds: 1);
            await writer.GoesOnAsync();
            await lab.LabAsync("kill", victim);
            Stopwatch outage = Stopwatch.StartNew();
            await shop.Inside.RunAsync("until kubectl --request-timeout=2s get --raw /api/v1/namespaces; do sleep 0.2; done");
            TestContext.Current.TestOutputHelper?.WriteLine($"without {victim}, the cluster answered after {outage.Elapsed}");
            Assert.InRange(outage.Elapsed.TotalSeconds, 0, 15);
            await shop.AssertHasWritesAsync(writer);
            await lab.LabAsync("start", victim);
            await lab.On(witness).RunAsync("kubectl wait nodes --all --for=condition=Ready --timeout=5m && sleep 30");
        }
    }
}
