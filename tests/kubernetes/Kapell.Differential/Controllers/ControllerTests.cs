using System.Collections.Concurrent;
using Kapell.Differential.Harness;

namespace Kapell.Differential.Controllers;

public sealed class ControllerTests(ITestOutputHelper output)
{
    private const int ScenariosAtOnce = 40;
    private const int ShrinkAttempts = 8;

    private static readonly Func<Random, string[]>[] Families =
    [
        WorkloadScenarios.Deployments, WorkloadScenarios.Replicas, WorkloadScenarios.StatefulSets, WorkloadScenarios.DaemonSets,
        WorkloadScenarios.Jobs, WorkloadScenarios.CronJobs, WorkloadScenarios.Autoscalers, WorkloadScenarios.Budgets,
        NodeScenarios.Failures, NodeScenarios.Placement, NodeScenarios.Preemption, StorageScenarios.Claims, StorageScenarios.Attachments,
        StorageScenarios.Devices, ClusterScenarios.Endpoints, ClusterScenarios.Mirrors, ClusterScenarios.Garbage, ClusterScenarios.Quotas,
        ClusterScenarios.Accounts, ClusterScenarios.Certificates,
    ];

    private readonly ConcurrentQueue<string> _races = [];

    [Fact]
    public async Task Controllers_and_scheduler_settle_as_upstreams_do()
    {
        await using WatchedCluster upstream = await WatchedCluster.StartAsync(Side.Upstream);
        await using WatchedCluster ours = await WatchedCluster.StartAsync(Side.Kapell);
        Lockstep lockstep = new(ours, upstream, new Intended("controllers"));
        Scenario[] scenarios =
        [
            .. from seed in Seeds.Range(2)
               from family in Families
               where Seeds.Includes(family.Method.Name)
               select new Scenario(family.Method.Name, seed, family(Seeds.RandomOf(family.Method.Name, seed))),
        ];
        Assert.NotEmpty(scenarios);

        ConcurrentQueue<string> failures = [];
        await Parallel.ForEachAsync(scenarios, new ParallelOptions { MaxDegreeOfParallelism = ScenariosAtOnce }, async (scenario, _) =>
        {
            if (await SteadyFindingsAsync(lockstep, scenario) is [Finding first, ..] findings)
            {
                IReadOnlyList<string> shrunk = await Shrinker.ShrinkAsync(scenario.Steps[..first.Steps],
                    async rest => Shows(await lockstep.PlayAsync(rest, slowness: 1), first), ShrinkAttempts);
                string command = Seeds.HowToRepeat(scenario.Family, scenario.Seed);
                failures.Enqueue(string.Join("\n  ", [command, .. shrunk, .. findings.Select(static f => f.Difference.ToString())]));
            }
        });

        output.WriteLine($"{scenarios.Length} scenarios with {scenarios.Sum(static s => s.Steps.Length)} steps: {failures.Count} differ");
        Assert.True(failures.IsEmpty, string.Join('\n', failures));

        // A race shows by chance, so it fails only a run with a chosen seed, such as the soak's.
        string races = string.Join('\n', _races);
        output.WriteLine($"{_races.Count} deletions differ in only some plays\n{races}");
        Assert.True(_races.IsEmpty || !Seeds.IsChosen, races);
    }

    private static bool Shows(List<Finding> findings, Finding wanted) => findings.Exists(f => f.Difference.Path == wanted.Difference.Path);

    /// <summary>
    /// Upstream's controllers race with each other, and differ from themselves now and then. So only a difference that two slower plays
    /// show too counts. A deletion that differs in only some plays is noted as a race.
    /// </summary>
    private async Task<List<Finding>> SteadyFindingsAsync(Lockstep lockstep, Scenario scenario)
    {
        List<Finding> findings = await lockstep.PlayAsync(scenario.Steps, slowness: 1);
        foreach ((int steps, JsonDifference difference) in findings)
        {
            output.WriteLine($"{scenario.Family} {scenario.Seed}, step {steps}: {difference} after {scenario.Steps[steps - 1]}");
        }

        List<Finding> ever = [.. findings];
        for (int replay = 0; replay < 2 && findings.Count > 0; replay++)
        {
            List<Finding> again = await lockstep.PlayAsync(scenario.Steps[..findings[^1].Steps], slowness: 2);
            findings.RemoveAll(finding => !Shows(again, finding));
            ever.AddRange(again);
        }

        ever.RemoveAll(finding => Shows(findings, finding));
        foreach (Finding race in ever.Where(static f => f.Difference.Path.StartsWith(".deleted ", StringComparison.Ordinal)))
        {
            _races.Enqueue($"{Seeds.HowToRepeat(scenario.Family, scenario.Seed)}\n  race in step {race.Steps}: {race.Difference}");
        }

        return findings;
    }

    private sealed record Scenario(string Family, int Seed, string[] Steps);
}
