using Kapell.Client;
using Kapell.Cluster.Tests.Testing;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Cluster.Tests;

/// <summary>Everyday workloads on a whole cluster.</summary>
public sealed class WorkloadTests(ClusterFixture cluster) : IClassFixture<ClusterFixture>
{
    [Fact]
    public async Task A_deployment_rolls_out_a_new_template()
    {
        await cluster.CreateAsync(Resources.Deployments, "roll", """
            apiVersion: apps/v1
            kind: Deployment
            metadata: {name: web}
            spec:
              replicas: 3
              selector: {matchLabels: {app: web}}
              template:
                metadata: {labels: {app: web}}
                spec: {containers: [{name: web, image: "web:1"}]}
            """);
        await cluster.UntilAsync(Resources.Deployments, "roll", "web", d => d!.Status.Long("availableReplicas") == 3);
        await cluster.Client.PatchAsync(Resources.Deployments, new ObjectKey("roll", "web"), PatchKind.Json,
            System.Text.Json.Nodes.JsonNode.Parse(
                """[{"op":"replace","path":"/spec/template/spec/containers/0/image","value":"web:2"}]""")!,
                TestContext.Current.CancellationToken);
        await cluster.UntilAsync(Resources.Deployments, "roll", "web",
            d => d!.Status.Long("updatedReplicas") == 3 && d.Status.Long("availableReplicas") == 3 && d.Status.Long("replicas") == 3
                && d.Status.Long("observedGeneration") == d.Generation);
        IReadOnlyList<KubeObject> pods = await cluster.UntilListAsync(Resources.Pods, "roll", p => p.Count == 3);
        Assert.All(pods, p => Assert.Equal("web:2", p.Spec.Items("containers").Single().Text("image")));
    }

    [Fact]
    public async Task Claims_are_deleted_on_scale_down_and_with_the_stateful_set()
    {
        await cluster.CreateAsync(Resources.StatefulSets, "claims", """
            apiVersion: apps/v1
            kind: StatefulSet
            metadata: {name: db}
            spec:
              replicas: 2
              podManagementPolicy: Parallel
              persistentVolumeClaimRetentionPolicy: {whenScaled: Delete, whenDeleted: Delete}
              selector: {matchLabels: {app: db}}
              template: {metadata: {labels: {app: db}}, spec: {containers: [{name: a, image: web, volumeMounts: [{name: data, mountPath: /d}]}]}}
              volumeClaimTemplates: [{metadata: {name: data}, spec: {storageClassName: none, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]
            """);
        await cluster.UntilListAsync(Resources.PersistentVolumeClaims, "claims",
            c => c.Count == 2 && c.All(o => o.Metadata.Items("ownerReferences").Any()));
        await cluster.Client.PatchAsync(Resources.StatefulSets, new ObjectKey("claims", "db"), PatchKind.Merge,
            System.Text.Json.Nodes.JsonNode.Parse("""{"spec":{"replicas":1}}""")!, TestContext.Current.CancellationToken);
        await cluster.UntilListAsync(Resources.PersistentVolumeClaims, "claims", c => c.Count == 1 && c[0].Name == "data-db-0");
        await cluster.Client.DeleteAsync(
            Resources.StatefulSets, new ObjectKey("claims", "db"), new DeleteOptions { PropagationPolicy = "Background" },
            TestContext.Current.CancellationToken);
        await cluster.UntilListAsync(Resources.PersistentVolumeClaims, "claims", c => c.Count == 0);
    }

    [Fact]
    public async Task Endpoints_report_terminating_and_serving_for_a_deleted_pod()
    {
        await cluster.CreateAsync(Resources.Services, "ends",
            "{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80}]}}");
        await cluster.CreateAsync(Resources.Pods, "ends", """
            apiVersion: v1
            kind: Pod
            metadata: {name: web, labels: {app: web}, annotations: {simulation.kapell/behavior: "stop=1h,sick-after=10m"}}
            spec:
              terminationGracePeriodSeconds: 3600
              containers: [{name: a, image: web, readinessProbe: {periodSeconds: 1, failureThreshold: 1, tcpSocket: {port: 80}}}]
            """);
        await EndpointAsync(ready: true, serving: true, terminating: false);
        await cluster.Client.DeleteAsync(Resources.Pods, new ObjectKey("ends", "web"), new DeleteOptions(),
            TestContext.Current.CancellationToken);
        await EndpointAsync(ready: false, serving: true, terminating: true);
        await cluster.JumpAsync(TimeSpan.FromMinutes(11)); // the pod's readiness probe fails from now on
        await EndpointAsync(ready: false, serving: false, terminating: true);
        await cluster.UntilAsync(Resources.Endpoints, "ends", "web", e => !e!.Root.Items("subsets").Any());
    }

    private Task EndpointAsync(bool ready, bool serving, bool terminating) =>
        cluster.UntilListAsync(Resources.EndpointSlices, "ends", slices =>
        slices.SelectMany(s => s.Root.Items("endpoints")).Select(e => e.Get("conditions")).Any(c =>
            c.Bool("ready") == ready && c.Bool("serving") == serving && c.Bool("terminating") == terminating));
}
