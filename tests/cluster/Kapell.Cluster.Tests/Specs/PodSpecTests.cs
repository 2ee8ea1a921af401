using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.Tests.Testing;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Cluster.Tests.Specs;

/// <summary>
/// Pod behavior that the Kubernetes conformance suite has required since 1.25: generation, in-place resize and preemption.
/// </summary>
public sealed class PodSpecTests(ClusterFixture cluster) : IClassFixture<ClusterFixture>
{
    private static readonly CancellationToken None = TestContext.Current.CancellationToken;

    [Fact]
    public async Task Each_spec_change_increments_the_generation_and_the_kubelet_observes_it()
    {
        ObjectKey key = await RunAsync("generations", "{name: a, image: web}");
        KubeObject pod = (await cluster.UntilAsync(Resources.Pods, "generations", "p", p => p!.Status.Long("observedGeneration") == 1))!;
        Assert.Equal(1, pod.Metadata.Long("generation"));
        Assert.Equal(1, (await PatchAsync(key, """{"metadata":{"labels":{"x":"y"}}}""")).Metadata.Long("generation"));
        Assert.Equal(2, (await PatchAsync(key, """{"spec":{"activeDeadlineSeconds":100000}}""")).Metadata.Long("generation"));
        Assert.Equal(3, (await PatchAsync(key, """{"spec":{"containers":[{"name":"a","image":"web:2"}]}}""")).Metadata.Long("generation"));
        for (int i = 4; i <= 500; i++)
        {
            await PatchAsync(key, $$$"""{"spec":{"activeDeadlineSeconds":{{{100000 - i}}}}}""");
        }

        pod = (await cluster.UntilAsync(Resources.Pods, "generations", "p", p => p!.Status.Long("observedGeneration") == 500))!;
        Assert.Equal(500, pod.Metadata.Long("generation"));
    }

    [Fact]
    public async Task Graceful_deletion_increments_the_generation_and_clients_cannot_set_the_first_one()
    {
        await cluster.CreateAsync(Resources.Pods, "going", """
            {apiVersion: v1, kind: Pod, metadata: {name: p, generation: 100, finalizers: [example.com/hold]}, spec: {containers: [{name: a, image: web}]}}
            """);
        KubeObject pod = (await cluster.UntilAsync(Resources.Pods, "going", "p", p => p!.Status.Text("phase") == "Running"))!;
        Assert.Equal(1, pod.Metadata.Long("generation"));
        await cluster.Client.DeleteAsync(Resources.Pods, pod.Key, DeleteOptions.None, None);
        pod = await cluster.Client.GetAsync(Resources.Pods, pod.Key, None);
        Assert.Equal(2, pod.Metadata.Long("generation"));
        await PatchAsync(pod.Key, """{"metadata":{"finalizers":null}}""");
        await cluster.UntilAsync(Resources.Pods, "going", "p", p => p is null);
    }

    [Fact]
    public async Task A_running_pod_is_resized_through_its_subresource()
    {
        ObjectKey key = await RunAsync("resize",
            "{name: a, image: web, resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: 200m, memory: 64Mi}}}");
        KubeObject pod = await cluster.Client.GetAsync(Resources.Pods, key, RequestOptions.For("resize"), None);
        JsonObject json = pod.ToNode();
        json["spec"]!["containers"]![0]!["resources"] = JsonNode.Parse(
            """{"requests":{"cpu":"150m","memory":"64Mi"},"limits":{"cpu":"300m","memory":"128Mi"}}""");
        await cluster.Client.UpdateAsync(Resources.Pods, key, json, RequestOptions.For("resize"), None);
        pod = (await cluster.UntilAsync(Resources.Pods, "resize", "p", p => Resources1(p!) == "150m 64Mi 300m 128Mi"))!;
        Assert.Equal(0, pod.Status.Items("containerStatuses").Single().Long("restartCount"));
        Assert.Equal(pod.ResourceVersion,
            (await cluster.Client.GetAsync(Resources.Pods, key, RequestOptions.For("resize"), None)).ResourceVersion);
        await cluster.Client.PatchAsync(Resources.Pods, key, PatchKind.Strategic,
            JsonNode.Parse("""{"spec":{"containers":[{"name":"a","resources":{"requests":{"cpu":"2m"},"limits":{"cpu":"10m"}}}]}}""")!,
            RequestOptions.For("resize"), None);
        await cluster.UntilAsync(Resources.Pods, "resize", "p", p => Resources1(p!) == "2m 64Mi 10m 128Mi");
    }

    [Fact]
    public async Task A_preempted_pod_gets_the_DisruptionTarget_condition()
    {
        await cluster.CreateAsync(Resources.PriorityClasses, "",
            "{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: vital}, value: 1000}");
        KubeObject node = await cluster.Client.GetAsync(Resources.Nodes, new ObjectKey("", "node-1"), None);
        long cpu = long.Parse(node.Status.Get("allocatable").Text("cpu"), System.Globalization.CultureInfo.InvariantCulture) * 1000;
        string Pod(string name, string more) => $$"""
            {apiVersion: v1, kind: Pod, metadata: {name: {{name}}, finalizers: [example.com/hold]},
             spec: { {{more}} terminationGracePeriodSeconds: 1, containers: [{name: a, image: web, resources: {requests: {cpu: {{cpu * 6 / 10}}m} } }]} }
            """;
        await cluster.CreateAsync(Resources.Pods, "preempt", Pod("victim", ""));
        await cluster.UntilAsync(Resources.Pods, "preempt", "victim", p => p!.Status.Text("phase") == "Running");
        await cluster.CreateAsync(Resources.Pods, "preempt", Pod("vital", "priorityClassName: vital,"));
        KubeObject? victim = await cluster.UntilAsync(Resources.Pods, "preempt", "victim", p => p!.Metadata.Has("deletionTimestamp")
            && p.Status.Items("conditions").Any(c => c.Text("type") == "DisruptionTarget"));
        Assert.Equal("True PreemptionByScheduler",
            string.Join(' ', victim!.Status.Items("conditions").Where(c => c.Text("type") == "DisruptionTarget")
                .Select(c => c.Text("status") + " " + c.Text("reason"))));
        await PatchAsync(victim.Key, """{"metadata":{"finalizers":null}}""");
        await cluster.UntilAsync(Resources.Pods, "preempt", "vital", p => p!.Status.Text("phase") == "Running");
        await cluster.Client.DeleteAsync(Resources.Pods, new ObjectKey("preempt", "vital"), DeleteOptions.None, None);
        await PatchAsync(new ObjectKey("preempt", "vital"), """{"metadata":{"finalizers":null}}""");
    }

    [Fact]
    public async Task A_pods_status_can_be_patched()
    {
        ObjectKey key = await RunAsync("status", "{name: a, image: web}");
        await cluster.Client.PatchAsync(Resources.Pods, key, PatchKind.Strategic,
            JsonNode.Parse("""{"status":{"message":"Patched by a test","reason":"E2E"}}""")!, RequestOptions.For("status"), None);
        KubeObject pod = await cluster.Client.GetAsync(Resources.Pods, key, RequestOptions.For("status"), None);
        Assert.Equal(("Patched by a test", "E2E"), (pod.Status.Text("message"), pod.Status.Text("reason")));
    }

    private static string Resources1(KubeObject pod)
    {
        System.Text.Json.JsonElement resources = pod.Status.Items("containerStatuses").FirstOrDefault().Get("resources");
        return string.Join(' ', new[] { "requests", "limits" }.SelectMany(
            k => new[] { "cpu", "memory" }.Select(r => resources.Get(k).Text(r))));
    }

    private async Task<ObjectKey> RunAsync(string ns, string container)
    {
        await cluster.CreateAsync(Resources.Pods, ns,
            $$"""{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {terminationGracePeriodSeconds: 1, containers: [{{container}}]} }""");
        return (await cluster.UntilAsync(Resources.Pods, ns, "p", p => p!.Status.Text("phase") == "Running"))!.Key;
    }

    private Task<KubeObject> PatchAsync(ObjectKey key, string patch) =>
        cluster.Client.PatchAsync(Resources.Pods, key, PatchKind.Strategic, JsonNode.Parse(patch)!, None);
}
