using System.Text.Json;
using Kapell.Client;
using Kapell.Cluster.Tests.Testing;
using Kapell.Machinery;
using Xunit;
using static Kapell.Cluster.Tests.Specs.SpecRequests;

namespace Kapell.Cluster.Tests.Specs;

/// <summary>The conformance specs about workloads and endpoints that no story or script of Kapell.Control.Tests covers.</summary>
public sealed class WorkloadSpecTests(ClusterFixture cluster) : IClassFixture<ClusterFixture>
{
    private const string Selected = "selector: {matchLabels: {a: b}}, " + Template;

    [Theory]
    [InlineData("deployments")]
    [InlineData("replicasets")]
    [InlineData("statefulsets")]
    public async Task A_workload_is_scaled_through_its_subresource_and_its_spec(string plural)
    {
        GroupVersionResource resource = new("apps", "v1", plural);
        ObjectKey key = (await cluster.AddAsync(resource, plural, "w", $"spec: {{{Selected}}}")).Key;
        await cluster.RunningAsync(plural, 1);
        Assert.Equal(1, (await cluster.Client.GetAsync(resource, key, RequestOptions.For("scale"), Cancellation)).Spec.Long("replicas"));
        await cluster.ChangeAsync(resource, key, "scale", static s => s["spec"]!["replicas"] = 2);
        await cluster.RunningAsync(plural, 2);
        await cluster.MergeAsync(resource, key, "spec: {replicas: 3}", "scale");
        await cluster.RunningAsync(plural, 3);
        await cluster.ChangeAsync(resource, key, "", static w => w["spec"]!["replicas"] = 2);
        await cluster.RunningAsync(plural, 2);
        await cluster.MergeAsync(resource, key, "spec: {replicas: 1}");
        await cluster.RunningAsync(plural, 1);
    }

    [Fact]
    public async Task A_deployment_rolls_over_from_a_rollout_that_is_stuck()
    {
        const string Ns = "rollover";
        cluster.Rules.ForImage("stuck", "pull-error=there is no such image");
        ObjectKey key = (await cluster.AddAsync(Resources.Deployments, Ns, "d", $"spec: {{{Selected}}}")).Key;
        await cluster.RunningAsync(Ns, 1);
        await SetImageAsync(Resources.Deployments, key, "stuck");
        await cluster.UntilListAsync(Resources.Pods, Ns, static pods => pods.Count == 2);
        await SetImageAsync(Resources.Deployments, key, "web:3");
        await AllRunAsync(Ns, 1, "web:3");
        await cluster.MergeAsync(Resources.Deployments, key, "spec: {revisionHistoryLimit: 0}");
        await cluster.UntilListAsync(Resources.ReplicaSets, Ns, static sets => sets.Count == 1);
    }

    [Fact]
    public async Task A_stateful_set_rolls_forward_and_back_to_its_first_revision()
    {
        const string Ns = "back";
        ObjectKey key = (await cluster.AddAsync(Resources.StatefulSets, Ns, "s", $"spec: {{replicas: 2, {Selected}}}")).Key;
        string first = (await cluster.RunningAsync(Ns, 2))[0].Labels["controller-revision-hash"];
        await SetImageAsync(Resources.StatefulSets, key, "web:2");
        await AllRunAsync(Ns, 2, "web:2");
        await cluster.UntilAsync(Resources.StatefulSets, Ns, "s", s => s!.Status.Text("currentRevision") != first);
        await SetImageAsync(Resources.StatefulSets, key, "web");
        await AllRunAsync(Ns, 2, "web");
        await cluster.UntilAsync(Resources.StatefulSets, Ns, "s",
            s => s!.Status.Text("currentRevision") == first && s.Status.Text("updateRevision") == first);
    }

    [Fact]
    public async Task A_parallel_stateful_set_scales_although_no_pod_is_ready()
    {
        const string Ns = "burst";
        KubeObject set = await cluster.AddAsync(Resources.StatefulSets, Ns, "s", """
            spec: {replicas: 3, podManagementPolicy: Parallel, selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}},
              spec: {readinessGates: [{conditionType: example.com/never}], containers: [{name: a, image: web}]}}}
            """);
        await cluster.RunningAsync(Ns, 3);
        await cluster.MergeAsync(Resources.StatefulSets, set.Key, "spec: {replicas: 0}");
        await cluster.RunningAsync(Ns, 0);
    }

    [Fact]
    public async Task A_daemon_set_follows_a_node_label_and_replaces_a_deleted_pod()
    {
        const string Ns = "daemons";
        ObjectKey node = new("", "node-1");
        KubeObject set = await cluster.AddAsync(Resources.DaemonSets, Ns, "d", """
            spec: {selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}},
              spec: {nodeSelector: {color: blue}, containers: [{name: a, image: web}]}}}
            """);
        await cluster.UntilAsync(Resources.DaemonSets, Ns, set.Name, static d => d!.Status.Long("observedGeneration") == 1);
        await cluster.RunningAsync(Ns, 0);
        await cluster.MergeAsync(Resources.Nodes, node, "metadata: {labels: {color: blue}}");
        KubeObject first = (await cluster.RunningAsync(Ns, 1))[0];
        await cluster.RemoveAsync(Resources.Pods, first.Key);
        Assert.NotEqual(first.Uid, (await cluster.RunningAsync(Ns, 1))[0].Uid);
        await cluster.MergeAsync(Resources.Nodes, node, "metadata: {labels: {color: green}}");
        await cluster.RunningAsync(Ns, 0);
    }

    [Fact]
    public async Task A_replication_controller_adopts_and_releases_by_label()
    {
        const string Ns = "adoption";
        await cluster.AddPodAsync(Ns, "p", metadata: "labels: {a: b}");
        await cluster.AddAsync(Resources.ReplicationControllers, Ns, "rc", $"spec: {{{Template}}}");
        await cluster.UntilAsync(Resources.Pods, Ns, "p", static p => p is null || HasOwner(p)); // a stale cache may cause a replacement
        KubeObject pod = (await cluster.RunningAsync(Ns, 1))[0];
        await cluster.MergeAsync(Resources.Pods, pod.Key, "metadata: {labels: {a: other}}");
        await cluster.UntilAsync(Resources.Pods, Ns, pod.Name, static p => !HasOwner(p!));
    }

    [Fact]
    public async Task A_cron_job_runs_jobs_side_by_side_unless_it_is_suspended()
    {
        const string Ns = "cron";
        const string Spec = "schedule: '* * * * *', jobTemplate: {spec: {template: {spec: {restartPolicy: Never, "
            + "containers: [{name: a, image: web}]}}}}";
        await cluster.AddAsync(Resources.CronJobs, Ns, "allowed", $"spec: {{{Spec}}}");
        await cluster.AddAsync(Resources.CronJobs, Ns, "suspended", $"spec: {{suspend: true, {Spec}}}");
        foreach (int count in (int[])[1, 2])
        {
            await cluster.JumpAsync(TimeSpan.FromMinutes(1));
            await cluster.UntilAsync(Resources.CronJobs, Ns, "allowed", c => c!.Status.Items("active").Count() >= count);
        }

        Assert.All((await cluster.Client.ListAsync(Resources.Jobs, Ns, Cancellation)).Items,
            static job => Assert.StartsWith("allowed-", job.Name, StringComparison.Ordinal));
        await cluster.RemoveAsync(Resources.Namespaces, new ObjectKey("", Ns));
    }

    [Fact]
    public async Task A_budget_refuses_an_eviction_until_it_is_loosened()
    {
        const string Ns = "budget";
        KubeObject budget = await cluster.AddAsync(Resources.PodDisruptionBudgets, Ns, "b",
            "spec: {minAvailable: 1, selector: {matchLabels: {a: b}}}");
        KubeObject pod = await cluster.AddPodAsync(Ns, "p", metadata: "labels: {a: b}");
        await cluster.UntilAsync(Resources.PodDisruptionBudgets, Ns, "b", static b => b!.Status.Long("currentHealthy") == 1);
        Assert.Equal(429, (await Assert.ThrowsAsync<StatusException>(EvictAsync)).Code);
        await cluster.MergeAsync(Resources.PodDisruptionBudgets, budget.Key, "spec: {minAvailable: 0}");
        await cluster.UntilAsync(Resources.PodDisruptionBudgets, Ns, "b", static b => b!.Status.Long("disruptionsAllowed") == 1);
        await EvictAsync();
        await cluster.RunningAsync(Ns, 0);

        Task EvictAsync() => cluster.Client.CreateAsync(Resources.Pods, pod.Key,
            Yaml("{apiVersion: policy/v1, kind: Eviction, metadata: {name: p}}"), RequestOptions.For("eviction"), Cancellation);
    }

    [Fact]
    public async Task Endpoints_and_slices_follow_the_pods_and_ports_of_a_service()
    {
        const string Ns = "endpoints";
        KubeObject service = await cluster.AddAsync(Resources.Services, Ns, "s",
            "spec: {selector: {a: b}, ports: [{name: one, port: 80, targetPort: one}, {name: two, port: 81, targetPort: two}]}");
        await BothAsync("");
        KubeObject first = await cluster.AddPodAsync(Ns, "p", "", "ports: [{name: one, containerPort: 100}]", "labels: {a: b}");
        await BothAsync("p:100");
        KubeObject second = await cluster.AddPodAsync(Ns, "q", "", "ports: [{name: two, containerPort: 101}]", "labels: {a: b}");
        await BothAsync("p:100 q:101");
        await cluster.RemoveAsync(Resources.Pods, first.Key);
        await BothAsync("q:101");
        await cluster.RemoveAsync(Resources.Pods, second.Key);
        await BothAsync("");
        await cluster.RemoveAsync(Resources.Services, service.Key);
        await cluster.UntilListAsync(Resources.Endpoints, Ns, static all => all.Count == 0);
        await cluster.UntilListAsync(Resources.EndpointSlices, Ns, static all => all.Count == 0);

        async Task BothAsync(string wanted)
        {
            await cluster.UntilAsync(Resources.Endpoints, Ns, "s",
                e => e is not null && Targets(e.Root.Items("subsets"), "addresses") == wanted);
            await cluster.UntilListAsync(Resources.EndpointSlices, Ns,
                all => all.Count > 0 && Targets(all.Select(static s => s.Root), "endpoints") == wanted);
        }
    }

    /// <summary>Returns the sorted <c>POD:PORT</c> pairs of slices, or of the subsets of an Endpoints object.</summary>
    private static string Targets(IEnumerable<JsonElement> groups, string members) => string.Join(' ', groups
        .SelectMany(g => g.Items(members).Select(static m => m.Get("targetRef").Text("name"))
            .SelectMany(pod => g.Items("ports").Select(p => $"{pod}:{p.Long("port")}")))
        .Order(StringComparer.Ordinal));

    private Task<KubeObject> SetImageAsync(GroupVersionResource resource, ObjectKey key, string image) =>
        cluster.MergeAsync(resource, key, "spec: {template: {spec: {containers: [{name: a, image: '" + image + "'}]}}}");

    private Task<IReadOnlyList<KubeObject>> AllRunAsync(string ns, int count, string image) => cluster.UntilListAsync(Resources.Pods, ns,
        pods => pods.Count == count && pods.All(p => IsRunning(p) && p.Spec.Items("containers").Single().Text("image") == image));
}
