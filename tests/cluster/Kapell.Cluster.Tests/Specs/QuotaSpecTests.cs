using Kapell.Client;
using Kapell.Cluster.Tests.Testing;
using Kapell.Machinery;
using Xunit;
using static Kapell.Cluster.Tests.Specs.SpecRequests;

namespace Kapell.Cluster.Tests.Specs;

/// <summary>The conformance specs about resource quotas.</summary>
public sealed class QuotaSpecTests(ClusterFixture cluster) : IClassFixture<ClusterFixture>
{
    private static readonly GroupVersionResource Quotas = new("", "v1", "resourcequotas");

    [Theory]
    [InlineData("", "configmaps", "configmaps", "")]
    [InlineData("", "secrets", "secrets", "")]
    [InlineData("", "services", "services", "spec: {ports: [{port: 80}]}")]
    [InlineData("", "replicationcontrollers", "replicationcontrollers", "spec: {replicas: 0, " + Template + "}")]
    [InlineData("apps", "replicasets", "count/replicasets.apps", "spec: {replicas: 0, selector: {matchLabels: {a: b}}, " + Template + "}")]
    public async Task An_object_is_counted_while_it_exists(string group, string plural, string counted, string fields)
    {
        GroupVersionResource resource = new(group, "v1", plural);
        int before = plural == "configmaps" ? 1 : 0; // kube-root-ca.crt
        await cluster.AddAsync(Quotas, plural, "q", $"spec: {{hard: {{{counted}: 5}}}}");
        await UsedAsync(plural, "q", counted, $"{before}");
        KubeObject made = await cluster.AddAsync(resource, plural, "a", fields);
        await UsedAsync(plural, "q", counted, $"{before + 1}");
        await cluster.RemoveAsync(resource, made.Key);
        await UsedAsync(plural, "q", counted, $"{before}");
    }

    [Fact]
    public async Task A_pods_requests_are_counted_and_limited()
    {
        const string Ns = "requests", Counted = "pods cpu memory ephemeral-storage requests.example.com/dongle";
        const string Asks = "resources: {limits: {cpu: 600m, memory: 252Mi, ephemeral-storage: 30Gi, example.com/dongle: 2}}";
        await cluster.AddAsync(Quotas, Ns, "q",
            "spec: {hard: {pods: 5, cpu: 1, memory: 500Mi, ephemeral-storage: 50Gi, requests.example.com/dongle: 3}}");
        await UsedAsync(Ns, "q", Counted, "0 0 0 0 0");
        KubeObject pod = await cluster.AddPodAsync(Ns, "a", container: Asks);
        await UsedAsync(Ns, "q", Counted, "1 600m 252Mi 30Gi 2");
        StatusException tooMuch = await Assert.ThrowsAsync<StatusException>(() => cluster.AddPodAsync(Ns, "b", container: Asks));
        Assert.Contains("exceeded quota", tooMuch.Message, StringComparison.Ordinal);
        StatusException changed = await Assert.ThrowsAsync<StatusException>(() => cluster.ChangeAsync(Resources.Pods, pod.Key, "",
            static p => p["spec"]!["containers"]![0]!["resources"]!["requests"]!["cpu"] = "100m"));
        Assert.Equal(422, changed.Code);
        await cluster.RemoveAsync(Resources.Pods, pod.Key);
        await UsedAsync(Ns, "q", Counted, "0 0 0 0 0");
    }

    [Theory]
    [InlineData("BestEffort", "NotBestEffort", "", "")]
    [InlineData("NotBestEffort", "BestEffort", "", "resources: {requests: {cpu: 10m}}")]
    [InlineData("Terminating", "NotTerminating", "activeDeadlineSeconds: 3600", "")]
    [InlineData("NotTerminating", "Terminating", "", "")]
    public async Task A_pod_counts_only_in_its_scope(string scope, string opposite, string spec, string container)
    {
        string ns = await cluster.Cluster.CreateNamespaceAsync(cancellation: Cancellation);
        await cluster.AddAsync(Quotas, ns, "in", $"spec: {{hard: {{pods: 5}}, scopes: [{scope}]}}");
        await cluster.AddAsync(Quotas, ns, "out", $"spec: {{hard: {{pods: 5}}, scopes: [{opposite}]}}");
        await UsedAsync(ns, "in", "pods", "0");
        await UsedAsync(ns, "out", "pods", "0");
        KubeObject pod = await cluster.AddPodAsync(ns, "a", spec, container);
        await UsedAsync(ns, "in", "pods", "1");
        await UsedAsync(ns, "out", "pods", "0");
        await cluster.RemoveAsync(Resources.Pods, pod.Key);
        await UsedAsync(ns, "in", "pods", "0");
    }

    [Fact]
    public async Task The_hard_limits_in_the_status_follow_the_spec()
    {
        const string Ns = "hard";
        ObjectKey key = (await cluster.AddAsync(Quotas, Ns, "q", "spec: {hard: {cpu: 1}}")).Key;
        await HardAsync("1");
        await cluster.ChangeAsync(Quotas, key, "", static q => q["spec"]!["hard"]!["cpu"] = "2");
        await HardAsync("2");
        KubeObject patched = await cluster.MergeAsync(Quotas, key, "{spec: {hard: {cpu: '9'}}, status: {hard: {cpu: '3'}}}", "status");
        Assert.Equal(("2", "3"), (patched.Spec.Get("hard").Text("cpu"), patched.Status.Get("hard").Text("cpu")));

        // The controller recounts every five minutes, from a cache that may not show the last write yet.
        await cluster.UntilAsync("the status to be rewritten", async () =>
        {
            await cluster.JumpAsync(TimeSpan.FromMinutes(6));
            return await cluster.Client.GetAsync(Quotas, key, TestContext.Current.CancellationToken);
        }, static q => q!.Status.Get("hard").Text("cpu") == "2");
        await cluster.RemoveAsync(Quotas, key);
        await cluster.UntilAsync(Quotas, Ns, "q", static q => q is null);

        Task HardAsync(string cpu) => cluster.UntilAsync(Quotas, Ns, "q", q => q!.Status.Get("hard").Text("cpu") == cpu);
    }

    [Fact]
    public async Task A_replication_controller_reports_an_exceeded_quota_until_it_fits()
    {
        const string Ns = "exceeded";
        await cluster.AddAsync(Quotas, Ns, "q", "spec: {hard: {pods: 2}}");
        await UsedAsync(Ns, "q", "pods", "0");
        KubeObject rc = await cluster.AddAsync(Resources.ReplicationControllers, Ns, "rc", $"spec: {{replicas: 3, {Template}}}");
        await cluster.UntilAsync(Resources.ReplicationControllers, Ns, "rc",
            static r => Condition(r!, "ReplicaFailure") == "True FailedCreate");
        await cluster.MergeAsync(Resources.ReplicationControllers, rc.Key, "spec: {replicas: 2}");
        await cluster.UntilAsync(Resources.ReplicationControllers, Ns, "rc", static r => Condition(r!, "ReplicaFailure").Length == 0);
    }

    /// <summary>Waits until a quota reports these amounts; names and amounts are separated by spaces.</summary>
    private Task<KubeObject?> UsedAsync(string ns, string quota, string names, string amounts) => cluster.UntilAsync(Quotas, ns, quota,
        q => string.Join(' ', names.Split(' ').Select(name => q!.Status.Get("used").Text(name))) == amounts);
}
