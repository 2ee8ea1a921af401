using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.Tests.Testing;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Cluster.Tests;

/// <summary>Tests how Jobs adopt and release pods.</summary>
public sealed class JobTests(ClusterFixture cluster) : IClassFixture<ClusterFixture>
{
    private const string Tracking = "batch.kubernetes.io/job-tracking";
    private static readonly CancellationToken None = TestContext.Current.CancellationToken;

    [Fact]
    public async Task A_job_adopts_its_pod_again()
    {
        await CreateJobAsync("adopt");
        KubeObject pod = await OnlyPodAsync("adopt");
        await PatchAsync(pod, """[{"op":"remove","path":"/metadata/ownerReferences"}]""");
        KubeObject? adopted = await cluster.UntilAsync(Resources.Pods, "adopt", pod.Name,
            p => p!.Metadata.Items("ownerReferences").Any() && HasFinalizer(p));
        Assert.Equal("j", adopted!.Metadata.Items("ownerReferences").Single().Text("name"));
    }

    [Fact]
    public async Task An_orphaned_pod_loses_the_job_finalizer_and_can_be_deleted()
    {
        await CreateJobAsync("orphan");
        KubeObject pod = await OnlyPodAsync("orphan");
        await cluster.Client.DeleteAsync(Resources.Jobs, new ObjectKey("orphan", "j"), new DeleteOptions { PropagationPolicy = "Orphan" },
            None);
        await cluster.UntilAsync(Resources.Pods, "orphan", pod.Name, p => !HasFinalizer(p!) && !p!.Metadata.Items("ownerReferences").Any());
        await cluster.Client.DeleteAsync(Resources.Namespaces, new ObjectKey("", "orphan"), new DeleteOptions(), None);
        await cluster.UntilAsync(Resources.Namespaces, "", "orphan", n => n is null);
    }

    private Task<KubeObject> CreateJobAsync(string ns) => cluster.CreateAsync(Resources.Jobs, ns, """
        apiVersion: batch/v1
        kind: Job
        metadata: {name: j}
        spec: {template: {spec: {restartPolicy: Never, containers: [{name: a, image: busybox}]}}}
        """);

    private async Task<KubeObject> OnlyPodAsync(string ns) =>
        (await cluster.UntilListAsync(Resources.Pods, ns, p => p.Count == 1 && p[0].Status.Text("phase") == "Running")).Single();

    private Task<KubeObject> PatchAsync(KubeObject pod, string patch) =>
        cluster.Client.PatchAsync(Resources.Pods, pod.Key, PatchKind.Json, JsonNode.Parse(patch)!, None);

    private static bool HasFinalizer(KubeObject pod) => pod.Metadata.Items("finalizers").Any(f => f.GetString() == Tracking);
}
