using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using Kapell.Mutants;

// Mutation testing: mutates random lines of the control plane and lists the mutants that the tests without a cluster miss.
//   Kapell.Mutants --seed 7 [--count 50] [--folder DIR] [--only src/kubernetes/Kapell.Controllers/Jobs,src/kubernetes/Kapell.Scheduler]
//   Kapell.Mutants --seed 7 --count 400 --reach    runs all tests once and only lists the lines that none reaches
string[] projects = ["Kapell.ApiServer", "Kapell.Controllers", "Kapell.Kinds", "Kapell.Kubelet", "Kapell.Scheduler"];
string[] tests = ["Kapell.Control.Tests", "Kapell.Kube.Tests"];
string Argument(string name, string otherwise) =>
    Array.IndexOf(args, name) is var i and >= 0 && i + 1 < args.Length ? args[i + 1] : otherwise;
int count = int.Parse(Argument("--count", "50"), CultureInfo.InvariantCulture),
    seed = int.Parse(Argument("--seed", "1"), CultureInfo.InvariantCulture);
string root = MutatedCopy.Run("git", ["rev-parse", "--show-toplevel"], Environment.CurrentDirectory).Output.Trim(),
    only = Argument("--only", "src/");
string folder = Path.GetFullPath(Argument("--folder", Path.Combine(Path.GetTempPath(), "kapell-mutants")));

// Some mutants do not compile, so draw extra ones and keep the first that do.
IReadOnlyList<Mutant> drawn = MutantSampler.Draw(root, projects, only, seed, count + (count / 3) + 2);
(int Number, Mutant Mutant)[] mutants =
    [.. new MutatedCopy(root, folder, tests).Build(drawn).Take(count).Select(static m => (m.Key, m.Value))];
Console.WriteLine($"{mutants.Length} mutants in one build, seed {seed}");
Trials trials = new(folder, tests);
trials.Explore();
if (args.Contains("--reach"))
{
    Mutant[] unreached = [.. mutants.Where(m => !trials.IsReached(m.Number)).Select(static m => m.Mutant).OrderBy(static m => m.File,
        StringComparer.Ordinal)];
    Console.WriteLine($"{string.Join('\n', unreached.Select(static m => m.ToString()))}\n{unreached.Length} of {mutants.Length} are "
        + $"reached by no test, seed {seed}");
    return;
}

int noticed = 0;
ParallelOptions cores = new() { MaxDegreeOfParallelism = Environment.ProcessorCount };
Parallel.ForEach(Partitioner.Create(mutants, EnumerablePartitionerOptions.NoBuffering), cores, m =>
{
    long began = Stopwatch.GetTimestamp();
    string? by = trials.Try(m.Number, m.Mutant);
    Interlocked.Add(ref noticed, by is null ? 0 : 1);
    string what = $"{m.Mutant} ({Stopwatch.GetElapsedTime(began).TotalSeconds:F0} s)";
    Console.WriteLine(by is null ? $"MISSED  {what}" : $"noticed {what}\n          by {by}");
});
Console.WriteLine($"{noticed} of {mutants.Length} noticed, seed {seed}");
