using System.Globalization;
using System.Text.RegularExpressions;
using Kapell.Machinery;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests.Hosting;

/// <summary>Sleep, forks, restores, upgrades, replicas and node pods beyond <see cref="HostingTests"/>.</summary>
[Trait(Suite.Name, Suite.Soak)]
[Collection(Lanes.Alone)]
[TestMethodOrderer(typeof(SourceOrder))]
public sealed class HostedLifeSoakTests(SharedLab shared) : IClassFixture<SharedLab>
{
    /// <summary>Three pods whose host port keeps them on separate nodes.</summary>
    private const string Web = """
        apiVersion: apps/v1
        kind: Deployment
        metadata: {name: web}
        spec:
          replicas: 3
          selector: {matchLabels: {app: web}}
          template:
            metadata: {labels: {app: web}}
            spec:
              terminationGracePeriodSeconds: 0
              containers:
              - name: web
                image: busybox
                imagePullPolicy: IfNotPresent
                command: [sh, -c, "hostname >/tmp/index.html; httpd -f -p 80 -h /tmp"]
                ports: [{containerPort: 80, hostPort: 8080}]
        ---
        {apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80}]}}
        """;

    [Fact(Explicit = true)]
    public Task An_idle_cluster_sleeps_in_five_megabytes_until_its_CronJob_is_due() => RunAsync(static async lab =>
    {
        HostedCluster nap = await lab.Cluster("nap").CreateAsync("--sleep-after 10s");
        await nap.Inside.RunAsync("kubectl create cronjob tick --image busybox --schedule '@every 40s'");
        HostedCluster.Row asleep = await nap.UntilAsync(static row => row.Phase == "Sleeping");
        await lab.Server.UntilNoneAsync("pods -l kapell.io/cluster=nap");
        string volume = (await lab.Server.ObjectAsync($"pvc {asleep.Volume}")).Spec.Text("volumeName");
        string usage = await lab.Server.RunAsync($"du -sB1 /var/lib/kapell/volumes/{volume}*");
        Assert.InRange(long.Parse(usage.Split('\t')[0], CultureInfo.InvariantCulture), 1, 5_000_000);

        await nap.UntilAsync(static row => row.Phase == "Ready");
        await nap.Inside.UntilObjectsAsync("jobs", static jobs => jobs.Length > 0);
        await nap.PurgeAsync();
    });

    /// <remarks><c>KAPELL_COUNT</c> sets another number of rounds.</remarks>
    [Fact(Explicit = true)]
    public Task A_hundred_sleeps_under_writes_lose_none() => RunAsync(static async lab =>
    {
        int rounds = int.Parse(Environment.GetEnvironmentVariable("KAPELL_COUNT") ?? "100", CultureInfo.InvariantCulture);
        HostedCluster busy = await lab.Cluster("busy").CreateAsync();
        await using SteadyWriter writer = busy.StartWriter(pauseSeconds: 0);
        for (int round = 0; round < rounds; round++)
        {
            await busy.SleepAndWakeAsync();
        }

        await writer.StopAsync();
        await busy.AssertHasWritesAsync(writer);
        await busy.PurgeAsync();
    });

    [Fact(Explicit = true)]
    public Task A_fork_has_no_invitation_of_the_original_and_drains_only_its_own_nodes() => RunAsync(static async lab =>
    {
        HostedCluster live = await lab.Cluster("live").CreateAsync("--nodes 1:5");
        await live.Inside.RunAsync("kubectl create deployment web --image busybox --replicas 150 -- sleep 1d");
        await live.Inside.UntilReplicasAsync("deployment web", 150);
        string invitation = "bootstrap-token-" + Regex.Match(await live.RunAsync("invite"), @"--token (\w+)\.").Groups[1].Value;
        Assert.Contains(invitation, await live.Inside.NamesAsync("secrets -n kube-system"));

        HostedCluster copy = await live.ForkAsync("copy");
        Assert.DoesNotContain(invitation, await copy.Inside.NamesAsync("secrets -n kube-system"));
        await copy.Inside.RunAsync("kubectl drain simulated-0 --timeout 5m");
        KubeObject node = await live.Inside.ObjectAsync("node simulated-0");
        Assert.Equal("True", node.Condition("Ready").Text("status"));
        Assert.False(node.Spec.Bool("unschedulable"));
        await Task.WhenAll(copy.PurgeAsync(), live.PurgeAsync());
    });

    [Fact(Explicit = true)]
    public Task A_fork_goes_back_to_a_moment_after_the_first_backup() => RunAsync(static async lab =>
    {
        HostedCluster present = await lab.Cluster("present").CreateAsync();
        await present.Inside.RunAsync("kubectl create secret generic word");
        await (await present.ForkAsync("first")).PurgeAsync(); // a fork makes its source save a backup
        string moment = await lab.Server.RunAsync("sleep 2; date -u +%FT%TZ; sleep 2");
        await present.Inside.RunAsync("kubectl delete secret word");

        HostedCluster past = await present.ForkAsync("past", $"--at {moment.Trim()}");
        Assert.Equal(["word"], await past.Inside.NamesAsync("secrets"));
        await lab.Server.RefusesAsync("no backup from", "kapell cluster fork present early --at '2 days ago'");
        await Task.WhenAll(lab.Cluster("early").PurgeAsync(), past.PurgeAsync());
        await present.PurgeAsync();
    });

    [Fact(Explicit = true)]
    public Task A_deleted_cluster_is_forked_and_outlives_a_failed_restore() => RunAsync(static async lab =>
    {
        HostedCluster gone = await CreateAndDeleteAsync(lab, "gone");
        HostedCluster heir = await gone.ForkAsync("heir");
        Assert.Contains("last", await heir.Inside.NamesAsync("configmaps"));

        await lab.Server.RefusesAsync("no backup from", "kapell cluster restore gone --at '2 days ago'");
        await gone.RunAsync("delete", "--purge");
        await gone.RunAsync("restore");
        Assert.Contains("last", await gone.Inside.NamesAsync("configmaps"));
        await Task.WhenAll(heir.PurgeAsync(), gone.PurgeAsync());
    });

    [Fact(Explicit = true)]
    public Task A_new_cluster_with_the_name_of_a_deleted_one_is_empty() => RunAsync(static async lab =>
    {
        HostedCluster again = await CreateAndDeleteAsync(lab, "again");
        await again.CreateAsync();
        Assert.DoesNotContain("last", await again.Inside.NamesAsync("configmaps"));
        await again.RunAsync("delete", "--purge");
    });

    [Fact(Explicit = true)]
    public Task A_lost_claim_is_reported_and_not_replaced() => RunAsync(static async lab =>
    {
        HostedCluster lost = await lab.Cluster("lost").CreateAsync();
        await lost.RunAsync("sleep");
        await lab.Server.RunAsync($"kubectl delete pvc {(await lost.RowAsync()).Volume}");
        Assert.NotEqual(0, (await lost.Inside.TryAsync("kubectl get --raw /api --request-timeout 1s")).ExitCode);
        await lost.UntilAsync(static row => row.Is("Failed", "claim .* is missing"));
        Assert.Empty(await lab.Server.ObjectsAsync("pvc -l kapell.io/cluster=lost"));
        await lost.PurgeAsync();
    });

    [Fact(Explicit = true)]
    public Task An_upgrade_waits_for_its_window() => RunAsync(static async lab =>
    {
        HostedCluster old = await lab.Cluster("old").CreateAsync();
        await old.Inside.RunAsync("kubectl create configmap kept");
        await lab.AddVersionAsync("next");
        int distantHour = TimeProvider.System.GetUtcNow().AddHours(12).Hour;
        await old.PatchAsync($"version: next, maintenanceWindow: {{schedule: '0 {distantHour} * * *'}}");
        await lab.Server.UntilObjectsAsync("cluster old", static found => found[0].Condition("Ready").Long("observedGeneration") == 2);
        Assert.Equal("test", (await old.RowAsync()).Version);

        await old.PatchAsync("maintenanceWindow: {schedule: '* * * * *'}");
        await old.UntilAsync(static row => row.Version == "next");
        Assert.Contains("kept", await old.Inside.NamesAsync("configmaps"));
        await old.PurgeAsync();
    });

    [Fact(Explicit = true)]
    public Task A_version_without_an_image_is_reported_and_can_be_taken_back() => RunAsync(static async lab =>
    {
        HostedCluster typo = await lab.Cluster("typo").CreateAsync();
        await typo.Inside.RunAsync("kubectl create configmap kept");
        await typo.PatchAsync("version: none");
        await typo.UntilAsync(static row => row.Is("Ready", "Image"));
        await typo.PatchAsync("version: test");
        Assert.Contains("kept", await typo.Inside.NamesAsync("configmaps"));
        await typo.PurgeAsync();
    });

    [Fact(Explicit = true)]
    public Task A_sleeping_cluster_is_upgraded_and_sleeps_again() => RunAsync(static async lab =>
    {
        HostedCluster asleep = await lab.Cluster("asleep").ApplyAsync("maintenanceWindow: {schedule: '* * * * *'}");
        await asleep.RunAsync("sleep");
        await lab.AddVersionAsync("next");
        await asleep.PatchAsync("version: next");
        await asleep.UntilAsync(static row => row is { Phase: "Sleeping", Version: "next" });
        await asleep.PurgeAsync();
    });

    [Fact(Explicit = true)]
    public Task Three_replicas_lose_no_write_in_a_freeze_a_lost_claim_an_upgrade_a_fork_and_a_restore() => RunAsync(static async lab =>
    {
        HostedCluster three = await lab.Cluster("three").CreateAsync("--replicas 3 --nodes 1");
        await three.UntilAsync(static row => row.HasThreeReplicas);
        await using SteadyWriter writer = three.StartWriter(pauseSeconds: 0.2);
        KubeObject active = await three.ActivePodAsync();
        await three.SignalAsync(active, "STOP");
        await three.UntilAsync(row => row.Is("Ready", $"replica {active.Name}: "));
        await three.Inside.RunAsync("kubectl create configmap after");

        await lab.Server.RunAsync($"kubectl delete pvc {active.Name} --wait=false && kubectl delete pod {active.Name} --grace-period 1");
        await three.UntilAsync(static row => row.HasThreeReplicas);
        await lab.AddVersionAsync("next");
        await three.PatchAsync("version: next");
        await three.UntilAsync(static row => row.Version == "next");
        await writer.StopAsync();

        HostedCluster triplet = await three.ForkAsync("triplet", "--replicas 3");
        Assert.Contains("after", await triplet.Inside.NamesAsync("configmaps"));
        await triplet.PurgeAsync();

        await three.RunAsync("delete");
        await three.RunAsync("restore"); // with new addresses for all pods
        await three.RunAsync("sleep");
        await three.Inside.UntilAsync("kubectl get configmap after");
        await three.AssertHasWritesAsync(writer);
        await three.PurgeAsync();
    });

    [Fact(Explicit = true)]
    public Task A_group_of_node_pods_grows_from_none_to_three() => RunAsync(GrowNodePodsAsync);

    [Fact(Explicit = true)]
    public Task Services_work_across_node_pods() => RunAsync(static async lab =>
    {
        await lab.OnceAsync(GrowNodePodsAsync);
        Shell real = lab.Cluster("real").Inside;
        await real.UntilAsync("^web-", "kubectl get --raw /api/v1/namespaces/default/services/web:80/proxy/");
        await real.UntilAsync(
            "^3$", "kubectl exec deployment/web -- sh -c 'for i in $(seq 30); do timeout 2 wget -qO- web; done | sort -u | wc -l'");

        string node = (await lab.Server.NamesAsync("pods -l kapell.io/node-pod"))[0];
        string api = (await real.ObjectAsync("service kubernetes")).Spec.Text("clusterIP");
        Assert.Matches("gitVersion", await lab.Server.RunAsync($"kubectl exec {node} -- "
            + $"kubectl --kubeconfig /var/lib/kapell/conf/kubelet.kubeconfig --server https://{api} get --raw /version"));
    });

    [Fact(Explicit = true)]
    public Task A_fork_simulates_the_node_pods_of_the_original() => RunAsync(static async lab =>
    {
        await lab.OnceAsync(GrowNodePodsAsync);
        HostedCluster twin = await lab.Cluster("real").ForkAsync("twin");
        KubeObject[] nodes = await twin.Inside.ObjectsAsync("nodes");
        Assert.Equal(await lab.Cluster("real").Inside.NamesAsync("nodes"), nodes.Select(static node => node.Name));
        Assert.All(nodes, static node => Assert.Equal("True", node.Condition("Ready").Text("status")));
        await twin.Inside.RefusesAsync("no tunnel", "kubectl logs deployment/web");

        string[] copied = await twin.Inside.NamesAsync("pods");
        await twin.Inside.RunAsync("kubectl delete pods --all --wait=false");
        await twin.Inside.UntilObjectsAsync(
            "pods --field-selector status.phase=Running", pods => pods.Any(pod => !copied.Contains(pod.Name)));
        await twin.PurgeAsync();
    });

    [Fact(Explicit = true)]
    public Task An_empty_group_of_node_pods_shrinks_to_none() => RunAsync(static async lab =>
    {
        await lab.OnceAsync(GrowNodePodsAsync);
        Shell real = lab.Cluster("real").Inside;
        await real.RunAsync("kubectl scale deployment web --replicas 0");
        await real.UntilNoneAsync("nodes", 5 * Wait.Deadline);
        await lab.Server.UntilNoneAsync("pods -l kapell.io/node-pod");
    });

    private static async Task<HostedCluster> CreateAndDeleteAsync(HostingLab lab, string name)
    {
        HostedCluster cluster = await lab.Cluster(name).CreateAsync();
        await cluster.Inside.RunAsync("kubectl create configmap last");
        await cluster.RunAsync("delete");
        return cluster;
    }

    private static async Task GrowNodePodsAsync(HostingLab lab)
    {
        await lab.Server.RunAsync("kubectl label namespace default kapell.io/node-pods=allowed");
        HostedCluster real = await lab.Cluster("real").ApplyAsync("nodeGroups: [{name: small, kind: Pods, max: 3, memory: 1Gi}]");
        await real.Inside.ApplyAsync(Web);
        await real.Inside.UntilReplicasAsync("deployment web", 3, 5 * Wait.Deadline);
        Assert.Equal(3, (await real.Inside.ObjectsAsync("nodes")).Length);
    }

    private Task RunAsync(Func<HostingLab, Task> test) => shared.RunAsync(static () => new HostingLab(), lab => lab.OnceAsync(test));
}
