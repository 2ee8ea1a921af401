using Kapell.Differential.Harness;
using Kapell.TestKit;

namespace Kapell.Differential.Controllers;

/// <summary>A difference, and the number of steps after which it first stayed.</summary>
internal sealed record Finding(int Steps, JsonDifference Difference);

/// <summary>Plays scenarios in both clusters, and compares the settled states after each step, and the events at the end.</summary>
internal sealed class Lockstep(WatchedCluster ours, WatchedCluster upstream, Intended intended)
{
    // Upstream's Job controller waits a second for further changes.
    private static readonly TimeSpan Calm = TimeSpan.FromSeconds(1.5);

    // Pods are collected every 20 s.
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(22);
    private int _plays;

    /// <summary>Plays until the steps end, or the clusters differ in more than statuses and annotations.</summary>
    /// <param name="slowness">The factor for the times without a change after which states count as settled.</param>
    public async Task<List<Finding>> PlayAsync(IReadOnlyList<string> steps, int slowness)
    {
        string ns = $"scene{Interlocked.Increment(ref _plays)}x";
        Scene[] scenes = [ours.Scenes[ns] = new Scene(ns), upstream.Scenes[ns] = new Scene(ns)];
        Actor[] actors = [new(ours.Client, scenes[0]), new(upstream.Client, scenes[1])];
        await Task.WhenAll(actors.Select(static actor => actor.PerformAsync("create Namespace/NS")));
        await Wait.UntilAsync(() => scenes.All(static scene => scene.List("ServiceAccount").Count > 0));

        List<Finding> findings = [];
        int done = 0;
        while (done < steps.Count && !findings.Exists(HasParted))
        {
            string step = steps[done++];
            await Task.WhenAll(actors.Select(actor => actor.PerformAsync(step)));
            await SettleAsync(withEvents: false);
        }

        if (!findings.Exists(HasParted))
        {
            await SettleAsync(withEvents: true);
        }

        await Task.WhenAll(actors.Select(static actor => actor.CleanUpAsync()));
        ours.Scenes.TryRemove(ns, out _);
        upstream.Scenes.TryRemove(ns, out _);
        return findings;

        async Task SettleAsync(bool withEvents)
        {
            List<JsonDifference> differences = [];
            await Wait.UntilAsync(IsSettled, () => string.Join('\n', steps.Take(done)), Wait.Deadline * slowness);
            findings.AddRange(differences.Select(difference => new Finding(done, difference)));

            bool IsSettled()
            {
                TimeSpan quiet = scenes.Min(static scene => scene.Quiet);
                if (quiet < Calm * slowness)
                {
                    return false;
                }

                differences = [.. JsonDifference.Between(scenes[0].State(withEvents), scenes[1].State(withEvents))];
                differences.RemoveAll(d => findings.Exists(f => f.Difference.Path == d.Path) || intended.Explains(d.ToString()));
                return differences.Count == 0 || quiet >= Patience * slowness;
            }
        }
    }

    private static bool HasParted(Finding finding) =>
        !finding.Difference.Path.Contains(".status") && !finding.Difference.Path.Contains(".annotations");
}
