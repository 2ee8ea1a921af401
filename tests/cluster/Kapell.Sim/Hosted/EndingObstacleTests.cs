using System.Text.Json.Nodes;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Sim.Hosted;

/// <summary>Steps the manager's decision until the first pod of three replicas exists, while admission refuses some pods.</summary>
public sealed class EndingObstacleTests
{
    private const int StepsMax = 200;
    private static readonly PodSize Former = new(1000, 512 << 20);
    private readonly ModelApi _api = new();

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    [InlineData(4)]
    public void An_obstacle_that_ends_between_two_attempts_leaves_a_replica_its_requests_and_limits(int refusals)
    {
        KubeObject pod = FirstPod(_ => refusals-- > 0 ? "the webhook for cpu and memory is down" : null);
        Assert.Equal((100, 1L << 30), (PodSize.Of(pod, "requests").MilliCpu, PodSize.Of(pod, "limits").Memory));
    }

    [Fact]
    public void A_refusal_in_any_words_that_smaller_requests_avoid_gives_the_least_requests()
    {
        KubeObject pod = FirstPod(static asked => PodSize.Of(asked, "requests").MilliCpu > 50 ? "denied by the team's policy" : null);
        Assert.Equal(Sizing.Least, PodSize.Of(pod, "requests"));
    }

    [Fact]
    public void A_lasting_refusal_of_new_limits_gives_the_former_ones()
    {
        KubeObject pod = FirstPod(static asked => PodSize.Of(asked, "limits").Memory > Former.Memory ? "too large" : null);
        Assert.Equal(Former, PodSize.Of(pod, "limits"));
    }

    private KubeObject FirstPod(Func<KubeObject, string?> refusalOf)
    {
        JsonObject spec = new() { ["replicas"] = 3, ["cpu"] = 1, ["memory"] = "1Gi", ["storage"] = "2Gi" };
        JsonObject metadata = new() { ["name"] = "a" }, status = new() { ["limits"] = Former.ToJson() };
        _api.Create(ObjectKind.Cluster, new JsonObject { ["metadata"] = metadata, ["spec"] = spec, ["status"] = status });
        ClusterFacts facts = NewRound();
        for (int steps = 0; steps < StepsMax && !_api.All(ObjectKind.Pod).Any(); steps++)
        {
            ManagerStep step = Decision.Next(facts);
            facts = step switch
            {
                EndRound => NewRound(),
                MakeKeys => facts.After(step, new()) with { NewKeys = new TenantKeys("ca", "key", "phrase", "token", 1) },
                DryRunPod trial => facts.After(step, new(refusalOf(KubeObject.From(trial.Body)))),
                CreateObject(ObjectKind.Pod, JsonObject pod, _) when refusalOf(KubeObject.From(pod)) is { } refusal =>
                    facts.After(step, new(refusal)),
                CreateObject(ObjectKind kind, JsonObject body, _) =>
                    facts.With(kind, body["metadata"].Text("name"), _api.Create(kind, body)).After(step, new()),
                PatchObject(ObjectKind kind, KubeObject target, _, JsonObject patch) =>
                    facts.With(kind, target.Name, _api.Patch(kind, target, patch)).After(step, new()),
                _ => facts.After(step, new()),
            };
        }

        return Assert.Single(_api.All(ObjectKind.Pod));
    }

    private ClusterFacts NewRound()
    {
        HostingSettings settings = new("https://192.0.2.9:7443", "image", "1");
        ClusterFacts facts = new(_api.Clusters[0], settings, _api.Now) { IsFresh = true, IsAwake = true };
        foreach ((ObjectKind kind, string name) in ClusterFacts.NamesOf(facts.Cluster))
        {
            facts = facts.With(kind, name, _api.Find(kind, name));
        }

        return facts;
    }
}
