using Kapell.Client;
using Kapell.Cluster.Tests.Testing;
using Kapell.Machinery;
using Xunit;
using static Kapell.Cluster.Tests.Specs.SpecRequests;

namespace Kapell.Cluster.Tests.Specs;

/// <summary>The conformance specs about deleting owners and namespaces.</summary>
public sealed class GarbageSpecTests(ClusterFixture cluster) : IClassFixture<ClusterFixture>
{
    [Theory]
    [InlineData("", "replicationcontrollers", "selector: {a: b}, replicas: 2, " + Template)]
    [InlineData("apps", "deployments", "selector: {matchLabels: {a: b}}, replicas: 2, " + Template)]
    [InlineData("batch", "jobs", "parallelism: 2, template: {spec: {restartPolicy: Never, containers: [{name: a, image: web}]}}")]
    public async Task Dependents_are_deleted_or_orphaned_as_the_deletion_says(string group, string plural, string spec)
    {
        GroupVersionResource resource = new(group, "v1", plural);
        KubeObject owner = await cluster.AddAsync(resource, plural, "owner", $"spec: {{{spec}}}");
        await cluster.RunningAsync(plural, 2);
        await cluster.RemoveAsync(resource, owner.Key);
        await cluster.RunningAsync(plural, 0);
        await cluster.UntilListAsync(Resources.ReplicaSets, plural, static sets => sets.Count == 0);

        await cluster.AddAsync(resource, plural, "owner", $"spec: {{{spec}}}");
        IReadOnlyList<KubeObject> pods = await cluster.RunningAsync(plural, 2);
        await cluster.RemoveAsync(resource, owner.Key, "Orphan");
        await cluster.UntilAsync(resource, plural, "owner", static o => o is null);
        GroupVersionResource dependents = group == "apps" ? Resources.ReplicaSets : Resources.Pods;
        await cluster.UntilListAsync(dependents, plural, static all => all.Count > 0 && !all.Any(HasOwner));
        Assert.Equal(pods.Select(static p => p.Uid), (await cluster.RunningAsync(plural, 2)).Select(static p => p.Uid));
    }

    [Fact]
    public async Task A_foreground_deletion_waits_for_pods_and_spares_those_with_another_owner()
    {
        const string Ns = "foreground";
        KubeObject first = await cluster.AddAsync(Resources.ReplicationControllers, Ns, "first", $"spec: {{replicas: 3, {Template}}}");
        KubeObject second = await cluster.AddAsync(Resources.ConfigMaps, Ns, "second", "");
        IReadOnlyList<KubeObject> pods = await cluster.RunningAsync(Ns, 3);
        await cluster.MergeAsync(Resources.Pods, pods[0].Key, "metadata: {finalizers: [example.com/hold]}");
        await cluster.Client.PatchAsync(Resources.Pods, pods[1].Key, PatchKind.Strategic,
            Yaml($"metadata: {{ownerReferences: [{{apiVersion: v1, kind: ConfigMap, name: second, uid: '{second.Uid}'}}]}}"), Cancellation);

        await cluster.RemoveAsync(Resources.ReplicationControllers, first.Key, "Foreground");
        await cluster.UntilListAsync(Resources.Pods, Ns, static left => left.Count == 2 && left.Count(IsRunning) == 1);
        KubeObject waiting = await cluster.Client.GetAsync(Resources.ReplicationControllers, first.Key, Cancellation);
        Assert.True(waiting.Metadata.Has("deletionTimestamp"));

        await cluster.MergeAsync(Resources.Pods, pods[0].Key, "metadata: {finalizers: null}");
        await cluster.UntilAsync(Resources.ReplicationControllers, Ns, "first", static o => o is null);
        KubeObject spared = Assert.Single((await cluster.Client.ListAsync(Resources.Pods, Ns, Cancellation)).Items);
        Assert.Equal((pods[1].Uid, true), (spared.Uid, IsRunning(spared)));
        Assert.Equal("second", spared.Metadata.Items("ownerReferences").Single().Text("name"));
    }

    [Fact]
    public async Task A_deleted_namespace_takes_its_pods_and_services_along()
    {
        const string Ns = "emptied";
        await cluster.AddPodAsync(Ns, "p");
        await cluster.AddAsync(Resources.Services, Ns, "s", "spec: {ports: [{port: 80}]}");
        await cluster.RunningAsync(Ns, 1);
        await cluster.RemoveAsync(Resources.Namespaces, new ObjectKey("", Ns));
        await cluster.UntilAsync(Resources.Namespaces, "", Ns, static n => n is null);
        await cluster.EnsureNamespaceAsync(Ns);
        Assert.Empty((await cluster.Client.ListAsync(Resources.Pods, Ns, Cancellation)).Items);
        Assert.Empty((await cluster.Client.ListAsync(Resources.Services, Ns, Cancellation)).Items);
    }
}
