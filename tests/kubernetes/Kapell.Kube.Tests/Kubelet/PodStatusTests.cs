using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Pods;
using Xunit;
using static Kapell.Kube.Tests.Kubelet.PodFixtures;

namespace Kapell.Kube.Tests.Kubelet;

public sealed class PodStatusTests
{
    public static TheoryData<string, int, int, bool, string> Phases => new()
    {
        { "Always", -1, -1, false, "Running" },
        { "Always", 0, 0, false, "Running" },
        { "OnFailure", 0, 0, false, "Succeeded" },
        { "OnFailure", 0, 1, false, "Running" },
        { "Never", 0, 0, false, "Succeeded" },
        { "Never", 0, 1, false, "Failed" },
        { "Never", -1, 1, false, "Running" },
        { "Always", 0, 0, true, "Succeeded" },
        { "Always", 0, 137, true, "Failed" },
    };

    [Theory]
    [MemberData(nameof(Phases))]
    public void The_phase_follows_the_containers_and_the_restart_policy(string policy, int a, int b, bool terminated, string phase)
    {
        Pod pod = Pod($$"""{"restartPolicy":"{{policy}}","containers":[{"name":"a","image":"busybox"},{"name":"b","image":"busybox"}]}""");
        JsonObject status = Build(pod, Runtime(Of("a", a), Of("b", b)), terminated);
        Assert.Equal(phase, (string?)status["phase"]);
        static ContainerInfo Of(string name, int code) => code < 0 ? Running(name) : Exited(name, code);
    }

    [Fact]
    public void An_evicted_pod_fails_only_when_its_last_container_has_stopped()
    {
        StatusInputs stopping = Inputs(Runtime(Running("a"))) with
        {
            Imposed = ("Failed", "Evicted", "no memory"),
            Previous = JsonElement.Parse("""{"phase":"Running"}"""),
        };
        Assert.Equal("Running", (string?)PodStatusBuilder.Build(Simple(), stopping)["phase"]);
        Assert.Equal("Failed", (string?)PodStatusBuilder.Build(Simple(), stopping with { Runtime = Runtime(Exited("a", 0)) })["phase"]);
    }

    [Fact]
    public void A_pod_stays_running_when_its_init_containers_are_pruned() =>
        Assert.Equal("Running", (string?)Build(WithInit(), Runtime(Running("a")), false)["phase"]);

    [Fact]
    public void Containers_are_listed_by_name_and_share_the_room_for_messages()
    {
        Pod pod = Pod("""{"containers":[{"name":"d"},{"name":"c"},{"name":"b"},{"name":"a"}]}""");
        JsonArray list = Build(pod, Runtime(Exited("a", 1) with { Message = new string('x', 4096) }), true)["containerStatuses"]!.AsArray();
        Assert.Equal("abcd", string.Concat(list.Select(static c => c!["name"])));
        Assert.Equal(3072, ((string?)list[0]!["state"]!["terminated"]!["message"])?.Length);
        Assert.Equal("ContainerStatusUnknown", (string?)list[1]!["state"]!["terminated"]?["reason"]);
    }

    [Fact]
    public void A_resize_is_in_progress_until_the_container_has_its_resources()
    {
        Pod pod = Simple(extra: ""","resources":{"limits":{"cpu":"2"}}""");
        JsonObject With(string cpu, JsonObject previous) => PodStatusBuilder.Build(pod, Inputs(Runtime(Running("a"))) with
        {
            Resources = new Dictionary<string, JsonElement> { ["a-id"] = JsonElement.Parse($$$"""{"limits":{"cpu":"{{{cpu}}}"}}""") },
            Previous = JsonElement.Parse(previous.ToJsonString()),
        });
        JsonObject during = With("1", []);
        Assert.Equal("True", Condition(during, "PodResizeInProgress", "status"));
        Assert.Equal("delete", Condition(With("2", With("2", during)), "PodResizeInProgress", "$patch"));
    }

    [Fact]
    public void A_pod_without_containers_yet_is_pending_and_says_what_it_waits_for()
    {
        JsonObject status = Build(WithInit(), RuntimePod.Nothing);
        Assert.Equal("Pending", (string?)status["phase"]);
        Assert.Equal("PodInitializing", (string?)status["containerStatuses"]![0]!["state"]!["waiting"]!["reason"]);
        Assert.Equal("containers with incomplete status: [i1 i2]", Condition(status, "Initialized", "message"));
        Assert.Equal("containers with unready status: [a]", Condition(status, "Ready", "message"));
    }

    /// <summary>
    /// After a reboot the runtime may have lost the containers, and the API server refuses a change from terminated to waiting.
    /// </summary>
    [Fact]
    public void A_finished_pod_keeps_its_final_status_when_its_containers_are_gone()
    {
        Pod pod = Simple("Never");
        JsonObject ended = PodStatusBuilder.Build(pod, Inputs(Runtime(Exited("a", 3))));
        JsonObject later = PodStatusBuilder.Build(pod,
            Inputs(RuntimePod.Nothing) with { Previous = JsonElement.Parse(ended.ToJsonString()) });
        Assert.Equal("Failed", (string?)later["phase"]);
        Assert.True(JsonNode.DeepEquals(ended["containerStatuses"]![0]!["state"], later["containerStatuses"]![0]!["state"]),
            later.ToJsonString());
    }

    [Fact]
    public void A_crash_loop_waits_with_the_last_end_in_last_state()
    {
        StatusInputs inputs = Inputs(Runtime(Exited("a", 3, restarts: 2))) with
        {
            Errors = new Dictionary<string, StartError> { ["a"] = new("CrashLoopBackOff",
                "back-off 20s restarting failed container=a pod=x") },
        };
        JsonNode container = PodStatusBuilder.Build(Simple(), inputs)["containerStatuses"]![0]!;
        Assert.Equal("CrashLoopBackOff", (string?)container["state"]!["waiting"]!["reason"]);
        Assert.Equal(3, (int)container["lastState"]!["terminated"]!["exitCode"]!);
        Assert.Equal(2, (int)container["restartCount"]!);
    }

    [Fact]
    public void A_container_with_a_readiness_probe_is_ready_only_when_the_probe_says_so()
    {
        Pod pod = Simple(extra: ""","readinessProbe":{"tcpSocket":{"port":80}}""");
        JsonObject before = PodStatusBuilder.Build(pod, Inputs(Runtime(Running("a"))));
        JsonObject after = PodStatusBuilder.Build(pod,
            Inputs(Runtime(Running("a"))) with { Verdicts = _ => new ProbeVerdicts(null, null, true) });
        Assert.Equal("False", Condition(before, "Ready", "status"));
        Assert.Equal("True", Condition(after, "Ready", "status"));
    }

    [Fact]
    public void A_condition_that_stays_keeps_its_transition_time()
    {
        Pod pod = Pod(
            """{"containers":[{"name":"a","image":"busybox"}]}""",
            status: """{"conditions":[{"type":"Ready","status":"True","lastTransitionTime":"2020-01-01T00:00:00Z"}]}""");
        JsonObject status = PodStatusBuilder.Build(pod, Inputs(Runtime(Running("a"))) with { Previous = pod.Object.Status });
        Assert.Equal("2020-01-01T00:00:00Z", Condition(status, "Ready", "lastTransitionTime"));
        Assert.Equal("2026-11-23T12:00:00Z", Condition(status, "Initialized", "lastTransitionTime"));
    }

    [Fact]
    public void A_final_phase_never_changes_back()
    {
        Pod pod = Pod("""{"containers":[{"name":"a","image":"busybox"}]}""", status: """{"phase":"Failed"}""");
        JsonObject status = PodStatusBuilder.Build(pod, Inputs(Runtime(Running("a"))) with { Previous = pod.Object.Status });
        Assert.Equal("Failed", (string?)status["phase"]);
    }

    private static StatusInputs Inputs(RuntimePod runtime) =>
        new() { Runtime = runtime, Verdicts = NoVerdict, Now = Now, StartedAt = Now, HostIps = ["192.168.0.1"] };

    private static JsonObject Build(Pod pod, RuntimePod runtime, bool terminated = false) =>
        PodStatusBuilder.Build(pod, Inputs(runtime) with { Terminated = terminated });

    private static string? Condition(JsonObject status, string type, string field) =>
        (string?)((JsonArray)status["conditions"]!).Single(c => (string?)c!["type"] == type)![field];
}
