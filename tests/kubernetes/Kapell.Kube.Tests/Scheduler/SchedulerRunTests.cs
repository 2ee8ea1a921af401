using System.Text.Json.Nodes;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Scheduler;

public sealed class SchedulerRunTests
{
    [Fact]
    public async Task One_process_serves_several_scheduler_names_and_gated_pods_wait_for_their_last_gate()
    {
        await using SchedulerRun run = await SchedulerRun.StartAsync("""
            profiles:
            - schedulerName: default-scheduler
            - schedulerName: only-b
              pluginConfig: [{name: NodeAffinity, args: {addedAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchFields: [{key: metadata.name, operator: In, values: [b]}]}]}}}}]
            """, "a", "b");
        await run.AddPodAsync("gated",
            "{schedulingGates: [{name: one}, {name: two}], nodeSelector: {kubernetes.io/hostname: a}, containers: [{name: a, image: i}]}");
        await run.AddPodAsync("plain", "{nodeSelector: {kubernetes.io/hostname: a}, containers: [{name: a, image: i}]}");
        await run.AddPodAsync("special", "{schedulerName: only-b, containers: [{name: a, image: i}]}");
        await run.AddPodAsync("wrong",
            "{schedulerName: only-b, nodeSelector: {kubernetes.io/hostname: a}, containers: [{name: a, image: i}]}");
        Assert.Equal("a", await run.NodeOfAsync("plain"));
        Assert.Equal("b", await run.NodeOfAsync("special"));
        await run.PodAsync("wrong", static p => ConditionOf(p).Text("reason") == "Unschedulable");

        await run.SendAsync(HttpMethod.Patch, "/api/v1/namespaces/default/pods/gated", """{"spec":{"schedulingGates":[{"name":"two"}]}}""");
        await run.AddPodAsync("later", "{containers: [{name: a, image: i}]}");
        await run.NodeOfAsync("later"); // proves that the scheduler has seen the change
        JsonObject gated = await run.PodAsync("gated", static _ => true);
        Assert.Equal(("", "SchedulingGated"), (gated["spec"].Text("nodeName"), ConditionOf(gated).Text("reason")));
        await run.SendAsync(HttpMethod.Patch, "/api/v1/namespaces/default/pods/gated", """{"spec":{"schedulingGates":null}}""");
        Assert.Equal("a", await run.NodeOfAsync("gated"));
    }

    [Fact]
    public async Task Lower_priority_pods_do_not_take_the_room_of_a_nominated_pod()
    {
        await using SchedulerRun run = await SchedulerRun.StartAsync("", "a");
        await run.SendAsync(HttpMethod.Post, "/apis/scheduling.k8s.io/v1/priorityclasses", """{"metadata":{"name":"high"},"value":1000}""");
        const string Low = "/api/v1/namespaces/default/pods/low";
        await run.AddPodAsync("low", Asks("1500m"));
        await run.NodeOfAsync("low");
        await run.SendAsync(HttpMethod.Patch, Low, """{"metadata":{"finalizers":["example.com/slow"]}}"""); // keeps the victim terminating
        await run.AddPodAsync("high", Asks("1500m", "priorityClassName: high, "));
        await run.PodAsync("high", static p => p["status"].Text("nominatedNodeName") == "a");
        await run.PodAsync("low", static p => p["metadata"].Text("deletionTimestamp").Length > 0);

        // The pod "late" would fit now, but not together with the nominated pod.
        await run.AddPodAsync("late", Asks("300m"));
        await run.AddPodAsync("tiny", Asks("0"));
        await run.NodeOfAsync("tiny");
        await run.AddPodAsync("greedy", Asks("600m"));
        await run.PodAsync("greedy", static p => ConditionOf(p).Text("reason") == "Unschedulable");
        await run.SendAsync(HttpMethod.Patch, Low, """{"metadata":{"finalizers":null}}""");
        await run.SendAsync(HttpMethod.Delete, Low, """{"gracePeriodSeconds":0}""");
        Assert.Equal("a", await run.NodeOfAsync("high"));
        Assert.Equal("", (await run.PodAsync("greedy", static _ => true))["spec"].Text("nodeName"));
    }

    [Fact]
    public async Task A_pod_that_loses_its_nomination_preempts_elsewhere_while_its_first_victim_still_terminates()
    {
        await using SchedulerRun run = await SchedulerRun.StartAsync("", "a", "b");
        foreach (int value in (int[])[1, 2, 3])
        {
            await run.SendAsync(HttpMethod.Post, "/apis/scheduling.k8s.io/v1/priorityclasses",
                $$"""{"metadata":{"name":"p{{value}}"},"value":{{value}}}""");
        }

        await run.AddPodAsync("lowest", Asks("1500m", "nodeName: a, "));
        await run.AddPodAsync("low", Asks("1500m", "nodeName: b, priorityClassName: p1, "));
        await run.SendAsync(HttpMethod.Delete, "/api/v1/namespaces/default/pods/lowest", "{}"); // its change must cause no retry later
        await run.AddPodAsync("middle", Asks("1500m", "priorityClassName: p2, "));
        await run.PodAsync("middle", static p => p["status"].Text("nominatedNodeName") == "a");

        await run.AddPodAsync("high", Asks("1500m", "priorityClassName: p3, "));
        await run.PodAsync("high", static p => p["status"].Text("nominatedNodeName") == "a");
        await run.PodAsync("middle", static p => p["status"].Text("nominatedNodeName") == "b");
        await run.PodAsync("low", static p => p["metadata"].Text("deletionTimestamp").Length > 0);
    }

    [Fact]
    public async Task A_pod_gets_the_devices_of_its_claim_template_and_releases_them()
    {
        const string Claims = "/apis/resource.k8s.io/v1/namespaces/default/resourceclaims";
        await using SchedulerRun run = await SchedulerRun.StartAsync("", "a", "b");
        run.StartControllers("resourceclaim-controller");
        await run.SendAsync(HttpMethod.Post, "/apis/resource.k8s.io/v1/deviceclasses",
            """{"metadata":{"name":"gpu"},"spec":{"config":[{"opaque":{"driver":"gpu.example.com","parameters":{"fast":true}}}]}}""");
        await run.SendAsync(HttpMethod.Post, "/apis/resource.k8s.io/v1/resourceslices", """
            {"metadata":{"name":"s"},"spec":{"driver":"gpu.example.com","nodeName":"b","pool":{"name":"p","generation":1,"resourceSliceCount":1},"devices":[{"name":"d0"}]}}
            """);
        await run.SendAsync(HttpMethod.Post, "/apis/resource.k8s.io/v1/namespaces/default/resourceclaimtemplates", """
            {"metadata":{"name":"t"},"spec":{"spec":{"devices":{"requests":[{"name":"r","exactly":{"deviceClassName":"gpu"}}]}}}}
            """);
        const string Spec = "{resourceClaims: [{name: g, resourceClaimTemplateName: t}], containers: [{name: a, image: i, resources: "
            + "{claims: [{name: g}]}}]}";
        string uid = (await run.AddPodAsync("first", Spec))["metadata"].Text("uid");
        Assert.Equal("b", await run.NodeOfAsync("first"));
        string name = (await run.PodAsync("first",
            static p => p["status"].Array("resourceClaimStatuses") is not null))["status"]!["resourceClaimStatuses"]![0].Text(
                "resourceClaimName");
        JsonNode status = (await run.UntilAsync($"{Claims}/{name}", static _ => true))["status"]!;
        Assert.Equal("""[{"request":"r","driver":"gpu.example.com","pool":"p","device":"d0"}]""",
            status["allocation"]!["devices"]!["results"]!.ToJsonString());
        Assert.Equal("FromClass", status["allocation"]!["devices"]!["config"]![0].Text("source"));
        Assert.Equal(uid, status["reservedFor"]![0].Text("uid"));

        // The only device is taken until the first pod has ended.
        await run.AddPodAsync("second", Spec);
        await run.PodAsync("second",
            static p => ConditionOf(p).Text("message").Contains("cannot allocate all claims", StringComparison.Ordinal));
        await run.SendAsync(HttpMethod.Patch, "/api/v1/namespaces/default/pods/first/status", """{"status":{"phase":"Succeeded"}}""");
        Assert.Equal("b", await run.NodeOfAsync("second"));
    }

    [Fact]
    public async Task A_pod_with_affinity_is_scheduled_when_a_matching_pod_arrives()
    {
        await using SchedulerRun run = await SchedulerRun.StartAsync("", "a", "b");
        await run.AddPodAsync("web",
            "{affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: kubernetes.io/hostname, "
                + "labelSelector: {matchLabels: {app: db}}}]}}, containers: [{name: a, image: i}]}");
        await run.PodAsync("web", static p => ConditionOf(p).Text("reason") == "Unschedulable");
        await run.SendAsync(HttpMethod.Post, "/api/v1/namespaces/default/pods", """
            {"metadata":{"name":"db","labels":{"app":"db"}},"spec":{"nodeSelector":{"kubernetes.io/hostname":"b"},"containers":[{"name":"a","image":"i"}]}}
            """);
        Assert.Equal("b", await run.NodeOfAsync("web"));
    }

    [Fact]
    public async Task A_pod_gets_the_room_that_another_frees_by_an_in_place_resize()
    {
        const string Big = "/api/v1/namespaces/default/pods/big";
        await using SchedulerRun run = await SchedulerRun.StartAsync("", "a");
        await run.AddPodAsync("big", Asks("1500m"));
        await run.NodeOfAsync("big");
        await run.SendAsync(HttpMethod.Patch, Big + "/status", Runs("1500m"));
        await run.AddPodAsync("next", Asks("1"));
        await run.PodAsync("next", static p => ConditionOf(p).Text("reason") == "Unschedulable");

        // The resize frees CPU only when the kubelet reports it in the status.
        await run.SendAsync(HttpMethod.Patch, Big + "/resize",
            """{"spec":{"containers":[{"name":"a","image":"i","resources":{"requests":{"cpu":"500m"}}}]}}""");
        await run.AddPodAsync("tiny", Asks("0"));
        await run.NodeOfAsync("tiny");
        Assert.Equal("", (await run.PodAsync("next", static _ => true))["spec"].Text("nodeName"));
        await run.SendAsync(HttpMethod.Patch, Big + "/status", Runs("500m"));
        Assert.Equal("a", await run.NodeOfAsync("next"));

        static string Runs(string cpu) => $$$"""
            {"status":{"containerStatuses":[{"name":"a","image":"i","imageID":"","ready":true,"restartCount":0,"resources":{"requests":{"cpu":"{{{cpu}}}"}},"allocatedResources":{"cpu":"{{{cpu}}}"}}]}}
            """;
    }

    private static string Asks(string cpu, string more = "") =>
        $"{{{more}containers: [{{name: a, image: i, resources: {{requests: {{cpu: '{cpu}'}}}}}}]}}";

    private static JsonNode? ConditionOf(JsonObject pod) =>
        (pod["status"].Array("conditions") ?? []).FirstOrDefault(static c => c.Text("type") == "PodScheduled");
}
