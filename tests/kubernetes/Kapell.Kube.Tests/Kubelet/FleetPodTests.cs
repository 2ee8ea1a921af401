using System.Text.Json.Nodes;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Simulation;
using Kapell.Kubelet.Simulation.Fleet;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>Tests the pods of simulated nodes, whose status depends only on rules and time.</summary>
public sealed class FleetPodTests
{
    private static readonly DateTimeOffset Start = new(2026, 1, 1, 0, 0, 0, TimeSpan.Zero);

    [Fact]
    public void A_pod_runs_at_once_and_becomes_ready_by_its_rule()
    {
        Pod pod = PodOf("""{"containers":[{"name":"a","image":"web","readinessProbe":{"httpGet":{"port":80}}}]}""");
        FleetPod played = new("241.0.0.1", new SimulationRules().ForImage("web", "ready-after=5s"), Start);
        (JsonObject status, DateTimeOffset? next) = played.Step(pod, "240.0.0.1", Start);
        Assert.Equal(("Running", "241.0.0.1", "240.0.0.1", false),
            ((string?)status["phase"], (string?)status["podIP"], (string?)status["hostIP"], Ready(status)));
        Assert.Equal(Start.AddSeconds(5), next);
        Assert.True(Ready(played.Step(pod, "240.0.0.1", next!.Value).Status));
    }

    [Fact]
    public void A_failing_container_restarts_with_exponential_back_off()
    {
        Pod pod = PodOf("""{"restartPolicy":"Always","containers":[{"name":"a","image":"x","command":["false"]}]}""");
        FleetPod played = new("241.0.0.1", new SimulationRules(), Start);
        DateTimeOffset now = Start;
        List<double> starts = [];
        int restarts = -1;
        while (now < Start.AddMinutes(3))
        {
            (JsonObject status, DateTimeOffset? next) = played.Step(pod, "240.0.0.1", now);
            JsonNode container = status["containerStatuses"]![0]!;
            if ((int)container["restartCount"]! != restarts)
            {
                restarts = (int)container["restartCount"]!;
                starts.Add((now - Start).TotalSeconds);
            }

            Assert.Equal("CrashLoopBackOff", (string?)container["state"]!["waiting"]!["reason"]);
            now = next!.Value;
        }

        Assert.Equal([0, 10, 30, 70, 150], starts);
    }

    [Fact]
    public void The_pod_of_a_job_ends_with_its_command()
    {
        Pod pod = PodOf("""{"restartPolicy":"Never","initContainers":[{"name":"i","image":"x"}],"containers":[{"name":"a","image":"x","command":["sh","-c","sleep 7"]}]}""");
        FleetPod played = new("241.0.0.1", new SimulationRules(), Start);
        (JsonObject status, DateTimeOffset? next) = played.Step(pod, "240.0.0.1", Start);
        Assert.Equal(("Running", Start.AddSeconds(7)), ((string?)status["phase"], next));
        (status, next) = played.Step(pod, "240.0.0.1", Start.AddSeconds(7));
        Assert.Equal(("Succeeded", null), ((string?)status["phase"], next));
    }

    [Fact]
    public void A_deleted_pod_ends_within_its_grace_period_and_is_then_gone()
    {
        const string Spec = """{"containers":[{"name":"a","image":"slow"}]}""";
        FleetPod played = new("241.0.0.1", new SimulationRules().ForImage("slow", "stop=1m"), Start);
        played.Step(PodOf(Spec), "240.0.0.1", Start);
        Pod deleted = PodOf(Spec, ""","deletionTimestamp":"2026-01-01T00:00:30Z","deletionGracePeriodSeconds":20""");
        (_, DateTimeOffset? next) = played.Step(deleted, "240.0.0.1", Start.AddSeconds(10));
        Assert.Equal(Start.AddSeconds(30), next);
        Assert.False(played.IsGone(Start.AddSeconds(29)));
        (JsonObject status, _) = played.Step(deleted, "240.0.0.1", Start.AddSeconds(30));
        Assert.True(played.IsGone(Start.AddSeconds(30)));
        Assert.Equal(("Failed", 137),
            ((string?)status["phase"], (int)status["containerStatuses"]![0]!["state"]!["terminated"]!["exitCode"]!));
    }

    [Fact]
    public void A_new_process_resumes_from_the_pods_stored_status()
    {
        const string Spec = """{"containers":[{"name":"a","image":"x","command":["sleep","60"]}]}""";
        JsonObject status = new FleetPod("241.0.0.1", new SimulationRules(), Start).Step(PodOf(Spec), "240.0.0.1", Start).Status;
        Pod pod = PodOf(Spec, status: status.ToJsonString());
        FleetPod again = new("241.0.0.1", new SimulationRules(), Start);
        again.Adopt(pod);
        (JsonObject then, DateTimeOffset? next) = again.Step(pod, "240.0.0.1", Start.AddSeconds(20));
        Assert.Equal(Start.AddSeconds(60), next);
        Assert.Equal(status.ToJsonString(), then.ToJsonString());
    }

    [Fact]
    public void Each_pod_of_a_node_has_its_own_address()
    {
        FleetAddresses addresses = new();
        addresses.Keep(3, "241.0.3.1");
        Assert.Equal(["241.0.3.2", "241.0.3.3"], [addresses.Take(3), addresses.Take(3)]);
        addresses.GiveBack(3, "241.0.3.2");
        Assert.Equal("241.0.3.2", addresses.Take(3));
        Assert.Equal(251, Enumerable.Range(0, 300).Count(_ => addresses.Take(3) is not null));
        Assert.Equal("241.1.0.1", addresses.Take(256));
    }

    private static bool Ready(JsonObject status) =>
        status["conditions"]!.AsArray().Any(c => (string?)c!["type"] == "Ready" && (string?)c["status"] == "True");

    private static Pod PodOf(string spec, string metadata = "", string status = "{}") =>
        new(new KubeObject(System.Text.Encoding.UTF8.GetBytes(
        $$"""{"metadata":{"name":"p","namespace":"default","uid":"u"{{metadata}}},"spec":{{spec}},"status":{{status}}}""")));
}
