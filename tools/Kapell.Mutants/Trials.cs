using System.Collections.Concurrent;
using System.Globalization;

namespace Kapell.Mutants;

/// <summary>Runs the tests that reach each mutant, the fastest first. A mutant in a static initializer gets all tests.</summary>
internal sealed class Trials(string folder, IReadOnlyList<string> projects)
{
    private const int Slowdown = 4; // The timeout, as a multiple of the tests' usual duration.
    private static readonly double[] Rounds = [5, 30, double.MaxValue]; // Seconds of tests per process; starting a process costs a few.
    private static readonly TimeSpan Start = TimeSpan.FromSeconds(30);
    private readonly ConcurrentDictionary<string, TestRun> _sound = new();
    private readonly ConcurrentDictionary<string, ILookup<int, string>> _reached = new();

    /// <summary>Runs all tests once without a mutant, to learn each test's duration and the mutants that it reaches.</summary>
    public void Explore()
    {
        Parallel.ForEach(projects, project =>
        {
            string file = Path.Combine(folder, project + ".reached");
            File.Delete(file);
            TestRun run = _sound[project] = new(folder, project, [], new() { ["KAPELL_MUTANT_REACHED"] = file }, TimeSpan.FromHours(1));
            if (!File.Exists(file) || run.Seconds.Count == 0)
            {
                throw new InvalidOperationException($"{project} ended with {run.Code}: {run.Output}");
            }

            Console.WriteLine($"{project}: {run.Seconds.Count} tests in {run.Time.TotalSeconds:F0} s");
            foreach (string failed in run.Failed)
            {
                Console.WriteLine($"fails without a mutant, and counts for nothing: {run.Names[failed]}");
            }

            _reached[project] = File.ReadLines(file).Select(static l => l.Split(' ', 2))
                .ToLookup(static p => int.Parse(p[0], CultureInfo.InvariantCulture), static p => p[1]);
        });
    }

    public bool IsReached(int number) => projects.Any(p => _reached[p][number].Any());

    /// <returns>The name of the test that detects the mutant; null if the mutant survives.</returns>
    public string? Try(int number, Mutant mutant)
    {
        Dictionary<string, Queue<string>> waiting = projects.ToDictionary(static p => p, p => new Queue<string>(Choose(p, number, mutant)));
        foreach (double round in Rounds)
        {
            foreach (string project in projects)
            {
                HashSet<string> batch = [];
                for (double seconds = 0; seconds < round && waiting[project].TryDequeue(out string? id); seconds += Seconds(project, id))
                {
                    batch.Add(id);
                }

                if (Try(number, project, batch) is { } by)
                {
                    return by;
                }
            }
        }

        return null;
    }

    private IEnumerable<string> Choose(string project, int number, Mutant mutant)
    {
        HashSet<string> reaching = [.. _reached[project][number]];
        return _sound[project].Seconds.Keys.Except(_sound[project].Failed).Where(id => mutant.IsStatic || reaching.Contains(id))
            .OrderBy(id => !reaching.Contains(id)).ThenBy(id => Seconds(project, id));
    }

    private string? Try(int number, string project, HashSet<string> batch)
    {
        while (batch.Count > 0)
        {
            TestRun run = Run(number, project, batch, Start + TimeSpan.FromSeconds(Slowdown * batch.Sum(id => Seconds(project, id))));
            if (run.Code == 0)
            {
                break;
            }

            // Suspect the tests that failed, or else those still running when the process exited, or else the whole batch.
            string[] suspects = [.. batch.Intersect(run.Failed.Count > 0 ? run.Failed : run.Names.Keys.Except(run.Seconds.Keys))];
            suspects = suspects.Length > 0 ? suspects : [.. batch];
            if (Confirm(number, project, suspects) is { } by)
            {
                return by;
            }

            batch.ExceptWith([.. suspects, .. run.Seconds.Keys]);
        }

        return null;
    }

    // A busy machine can make a test fail or hang. A failure counts only if the test passes without the mutant and fails with it again.
    private string? Confirm(int number, string project, string[] suspects)
    {
        TestRun sound = Run(-1, project, suspects, TimeSpan.FromMinutes(10));
        if (sound.Code != 0)
        {
            return null;
        }

        TestRun run = Run(number, project, suspects, Start + (Slowdown * sound.Time));
        string name = suspects.Length == 1 ? _sound[project].Names[suspects[0]] : project;
        return run.Code == 0 ? null
            : run.Failed.Count > 0 ? run.Names[run.Failed.First()]
            : run.Code == -1 ? $"{name}, which does not end"
            : $"{name}, which ends with {run.Code}";
    }

    private double Seconds(string project, string id) => _sound[project].Seconds[id];

    private TestRun Run(int number, string project, IReadOnlyCollection<string> ids, TimeSpan limit) =>
        new(folder, project, ids, new() { ["KAPELL_MUTANT"] = number.ToString(CultureInfo.InvariantCulture) }, limit);
}
