using Kapell.SystemTests.Year.Cluster;
using Kapell.TestKit;

namespace Kapell.SystemTests.Year;

/// <summary>Plays the episodes of a plan on one cluster. After a finding, the remaining episodes get a new cluster.</summary>
internal static class Judge
{
    /// <summary>Returns the findings, each with its replay list.</summary>
    public static async Task<IReadOnlyList<string>> RunAsync(Plan plan)
    {
        Journal journal = new();
        journal.Write(plan.ToString());
        List<string> findings = [];
        Queue<Step[]> episodes = new(plan.Episodes);
        while (episodes.Count > 0)
        {
            await using YearCluster cluster = new(plan.Shape, journal);
            await cluster.StartAsync();
            Checker checker = new(cluster);

            // The first start also unpacks the images and creates the database. If it fails, the checker says why.
            _ = await Owner.FailureAsync(() => Application.ProbeAsync(cluster), 2 * Wait.Deadline);
            await checker.AfterEpisodeAsync();
            if (plan.Shape.HasCopies)
            {
                // The claim's first copy is from before the database was created.
                await cluster.Owner.DemandAsync(
                    "a copy has the database", () => cluster.Servers[0].RunAsync("kapell backup save", Owner.CommandSeconds));
            }

            List<Step[]> played = [];
            Exception? failure = await Record.ExceptionAsync(async () =>
            {
                while (episodes.TryDequeue(out Step[]? episode))
                {
                    played.Add(episode);
                    journal.Write($"episode {plan.Episodes.Count - episodes.Count}: {Plan.Describe(episode)}");
                    await PlayAsync(cluster, episode, () => checker.DuringEpisodeAsync(episode));
                    await cluster.FinishEpisodeAsync();
                    await checker.AfterEpisodeAsync();
                }
            });
            if (failure is not null)
            {
                findings.Add($"KAPELL_REPLAY='{plan with { Episodes = played }}'\n{failure.Message}");
                journal.Write($"FINDING {findings[^1]}\n{await cluster.DescribeAsync()}");
            }
        }

        journal.Write($"{plan.Episodes.Count} episodes, {findings.Count} findings");
        return findings;
    }

    private static Task PlayAsync(YearCluster cluster, Step[] steps, Func<Task> meanwhile) =>
        steps is [var first, .. var later] ? first.RunAsync(cluster, () => PlayAsync(cluster, later, meanwhile)) : meanwhile();
}
