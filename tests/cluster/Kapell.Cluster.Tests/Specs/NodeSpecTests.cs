using System.Text.Json;
using Kapell.Client;
using Kapell.Cluster.Tests.Testing;
using Kapell.Machinery;
using Xunit;
using static Kapell.Cluster.Tests.Specs.SpecRequests;

namespace Kapell.Cluster.Tests.Specs;

/// <summary>The conformance specs about placing, probing and resizing pods, on one simulated node.</summary>
public sealed class NodeSpecTests(ClusterFixture cluster) : IClassFixture<ClusterFixture>
{
    private static readonly ObjectKey Node = new("", "node-1");
    private static readonly string[] Amounts = ["requests.cpu", "limits.cpu", "requests.memory", "limits.memory"];

    [Theory]
    [InlineData("plain", "", "")]
    [InlineData("heavy", "overhead: {podFixed: {cpu: 10m}}", "10m")]
    public async Task A_pod_of_a_runtime_class_gets_its_overhead_and_a_node(string name, string fields, string overhead)
    {
        await cluster.AddAsync(Resources.RuntimeClasses, "", name, "handler: runc, " + fields);
        await cluster.AddPodAsync("classes", name, "runtimeClassName: " + name);
        KubeObject? pod = await cluster.UntilAsync(Resources.Pods, "classes", name, static p => p!.Spec.Text("nodeName") == Node.Name);
        Assert.Equal(overhead, pod!.Spec.Get("overhead").Text("cpu"));
    }

    [Fact]
    public async Task A_pod_waits_until_a_node_matches_its_selector()
    {
        await cluster.AddPodAsync("selector", "p", "nodeSelector: {disk: fast}");
        await UnschedulableAsync("selector", "p");
        await cluster.MergeAsync(Resources.Nodes, Node, "metadata: {labels: {disk: fast}}");
        await cluster.RunningAsync("selector", 1);
    }

    [Fact]
    public async Task A_host_port_on_all_addresses_conflicts_with_one_on_a_single_address()
    {
        const string Port = "ports: [{containerPort: 80, hostPort: 54322, hostIP: ";
        await cluster.AddPodAsync("ports", "all", container: Port + "0.0.0.0}]");
        await cluster.RunningAsync("ports", 1);
        await cluster.AddPodAsync("ports", "one", container: Port + "127.0.0.1}]");
        await UnschedulableAsync("ports", "one");
    }

    [Fact]
    public async Task A_critical_pod_preempts_another()
    {
        const string Asks = "resources: {limits: {example.com/seat: 1}}";
        await cluster.MergeAsync(Resources.Nodes, Node, "status: {capacity: {example.com/seat: '1'}}", "status");
        await cluster.AddPodAsync("critical", "victim", container: Asks);
        await cluster.RunningAsync("critical", 1);
        await cluster.AddPodAsync("kube-system", "critical", "priorityClassName: system-cluster-critical", Asks);
        await cluster.UntilAsync(Resources.Pods, "kube-system", "critical", static p => IsRunning(p!));
        await cluster.RunningAsync("critical", 0);
    }

    [Fact]
    public async Task A_gRPC_liveness_probe_restarts_only_the_container_that_fails_it()
    {
        const string Probe = "livenessProbe: {grpc: {port: 5000}, periodSeconds: 1, failureThreshold: 1}";
        await cluster.AddPodAsync("grpc", "well", container: Probe);
        await cluster.RunningAsync("grpc", 1);
        await cluster.AddPodAsync("grpc", "sick", "", Probe, "annotations: {simulation.kapell/behavior: sick-after=2s}");
        await cluster.UntilAsync(Resources.Pods, "grpc", "sick", static p => Restarts(p!) > 0);
        Assert.Equal(0, Restarts(await cluster.Client.GetAsync(Resources.Pods, new ObjectKey("grpc", "well"), Cancellation)));
    }

    /// <summary>Each container is four amounts, in the order of <see cref="Amounts"/>; <c>-</c> means none.</summary>
    [Theory]
    [InlineData("six", "- - - -|20m - 32Mi -|20m 40m 32Mi 64Mi|20m 40m 32Mi 64Mi|20m 40m 32Mi 64Mi|20m 40m 32Mi 64Mi",
        "20m - 32Mi -|20m 40m 32Mi 64Mi|30m 50m 32Mi 64Mi|20m 40m 48Mi 96Mi|10m 30m 24Mi 64Mi|20m 40m 32Mi 64Mi")]
    [InlineData("equivalent", "2m 10m - -", "1m 5m - -")] // both become the kernel's smallest shares and quota
    public async Task A_resize_reaches_the_status_of_each_container_without_a_restart(string ns, string before, string after)
    {
        ObjectKey key = (await cluster.AddAsync(Resources.Pods, ns, "p", Spec(before))).Key;
        await cluster.RunningAsync(ns, 1);
        await cluster.Client.PatchAsync(Resources.Pods, key, PatchKind.Strategic, Yaml(Spec(after)), RequestOptions.For("resize"),
            Cancellation);
        KubeObject? pod = await cluster.UntilAsync(Resources.Pods, ns, "p",
            p => string.Join('|', p!.Status.Items("containerStatuses").Select(AmountsOf)) == after);
        Assert.Equal(0, Restarts(pod!));
    }

    private static string Spec(string containers) => "spec: {containers: [" + string.Join(", ", containers.Split('|').Select(
        static (c, i) => $"{{name: c{i}, image: web, resources: {{requests: {{{Of(c, 0)}}}, limits: {{{Of(c, 1)}}}}}}}")) + "]}";

    private static string Of(string container, int first) => string.Join(", ", container.Split(' ')
        .Select(static (amount, i) => $"{Amounts[i].Split('.')[1]}: {amount}").Where((text, i) => i % 2 == first && text[^1] != '-'));

    private static string AmountsOf(JsonElement status) => string.Join(' ', Amounts.Select(static name => name.Split('.'))
        .Select(path => status.Get("resources").Get(path[0]).Text(path[1]) is { Length: > 0 } amount ? amount : "-"));

    private static long Restarts(KubeObject pod) => pod.Status.Items("containerStatuses").Sum(static c => c.Long("restartCount"));

    private Task<KubeObject?> UnschedulableAsync(string ns, string name) =>
        cluster.UntilAsync(Resources.Pods, ns, name, static p => Condition(p!, "PodScheduled") == "False Unschedulable");
}
