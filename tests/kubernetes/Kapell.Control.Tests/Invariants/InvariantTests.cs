using System.Globalization;
using Kapell.Control.Tests.Bench;

namespace Kapell.Control.Tests.Invariants;

/// <summary>Runs each scenario with KAPELL_COUNT seeds from KAPELL_SEED on, or with the fixed seeds.</summary>
public sealed class InvariantTests(ITestOutputHelper output)
{
    private const int ChecksMin = 5;

    private static readonly Dictionary<string, (ulong FixedSeeds, Func<SeededRun, IScenario> Create)> Scenarios = new()
    {
        ["deployment"] = (4, static run => new DeploymentScenario(run)),
        ["statefulset"] = (3, static run => new StatefulSetScenario(run)),
        ["daemonset"] = (4, static run => new DaemonSetScenario(run)),
        ["budget"] = (3, static run => new BudgetScenario(run)),
        ["job"] = (4, static run => new JobScenario(run)),
        ["volume"] = (8, static run => new VolumeScenario(run)),
        ["garbage"] = (3, static run => new GarbageScenario(run)),
    };

    public static TheoryData<string> Names => [.. Scenarios.Keys];

    [Theory]
    [MemberData(nameof(Names))]
    public async Task The_invariants_hold_after_every_write(string name)
    {
        ulong? first = Setting("KAPELL_SEED"), count = Setting("KAPELL_COUNT");
        Dictionary<string, int> checks = [];
        for (ulong i = 0; i < (count ?? Scenarios[name].FixedSeeds); i++)
        {
            SeededRun run = await PlayAsync(name, (first ?? 1) + i);
            if (i == 0)
            {
                Approved.Same(Steps(run), Steps(await PlayAsync(name, first ?? 1)), $"the same seed gave another run of {name}");
            }

            foreach (string invariant in run.Scenario.Invariants)
            {
                checks[invariant] = checks.GetValueOrDefault(invariant) + run.Exercised.Count(e => e == invariant);
            }
        }

        output.WriteLine(string.Join('\n', checks));
        if (first is null && count is null)
        {
            Assert.All(checks, static c => Assert.True(c.Value >= ChecksMin, $"\"{c.Key}\" was checked only {c.Value} times"));
        }
    }

    // Request bodies are left out, because they contain UIDs, which no seed decides.
    private static string Steps(SeededRun run) => string.Join('\n', run.Trace.Select(static line => line.Split('{')[0]));

    private static Task<SeededRun> PlayAsync(string name, ulong seed) => PoolTurns.RunAsync(turns =>
    {
        using SeededRun run = new(seed, Scenarios[name].Create, turns);
        run.Play();
        return run;
    });

    private static ulong? Setting(string variable) =>
        Environment.GetEnvironmentVariable(variable) is { Length: > 0 } text ? ulong.Parse(text, CultureInfo.InvariantCulture) : null;
}
