using System.Security.Cryptography;
using System.Text;
using Kapell.Base;

namespace Kapell.Chaos.Story;

/// <summary>
/// The plan of one run: all workload changes and kills. The plan depends only on the seed, never on the cluster's behavior.
/// </summary>
internal sealed record ChaosPlan(IReadOnlyList<Space> Spaces, IReadOnlyList<Kill> Kills)
{
    private static readonly string[] Propagations = ["Background", "Foreground", "Orphan"];
    private static readonly Work[] Sets = [Work.Deployment, Work.Deployment, Work.StatefulSet, Work.DaemonSet];

    public int Changes => Spaces.Sum(static s => s.Steps.Count);

    /// <summary>The plan as text, with one line per step and kill.</summary>
    public string Text => string.Concat(Spaces.SelectMany(static s => s.Steps.Select(t => $"{s.Name}: {t}\n")))
        + string.Concat(Kills.Select(static k => k + "\n"));

    /// <summary>A short hash of <see cref="Text"/> that identifies the plan.</summary>
    public string Digest => Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(Text)))[..8];

    public static ChaosPlan Write(ulong seed, TimeSpan length, int spaces, IReadOnlyList<string> parts)
    {
        Prng random = new(seed);
        return new ChaosPlan([.. Enumerable.Range(0, spaces).Select(i => new Space($"chaos-{i}", [.. Steps(random.Split(), length)]))],
            [.. KillsOf(random.Split(), length, parts)]);
    }

    private static IEnumerable<Kill> KillsOf(Prng random, TimeSpan length, IReadOnlyList<string> parts)
    {
        for (TimeSpan at = Between(random, 2, 5); at < length; at += Between(random, 4, 12))
        {
            yield return new Kill(at, parts[random.NextInt(0, parts.Count)], Between(random, 0, 4));
        }
    }

    private static IEnumerable<Step> Steps(Prng random, TimeSpan length)
    {
        Dictionary<string, Wanted> there = new(StringComparer.Ordinal);
        int jobs = 0;
        for (TimeSpan at = TimeSpan.Zero; at < length;)
        {
            TimeSpan pause = Between(random, 0.1, 1.5);
            at += pause;
            Work work = Sets[random.NextInt(0, Sets.Length)];
            string name = $"{work.ToString().ToLowerInvariant()}-{random.NextInt(0, 2)}";
            there.TryGetValue(name, out Wanted? old);
            int dice = random.NextInt(0, 100);
            if (dice < 15)
            {
                Work job = random.Chance(0.2) ? Work.FailingJob : Work.Job;
                yield return Put(new Wanted(job, $"job-{jobs++}", random.NextInt(1, 6), 1));
            }
            else if (dice < 30)
            {
                yield return new RemovePod(pause, random.NextInt(0, 1000));
            }
            else if (dice < 45 && there.Count > 0)
            {
                Wanted gone = there.Values.OrderBy(static w => w.Name, StringComparer.Ordinal).ElementAt(random.NextInt(0, there.Count));
                // Never orphan a Job's pods: a recreated Job does not adopt them.
                string propagation = Propagations[random.NextInt(0, gone.Work is Work.Job or Work.FailingJob ? 2 : Propagations.Length)];
                there.Remove(gone.Name);
                yield return new Remove(pause, gone.Work, gone.Name, propagation);
                if (propagation == "Orphan")
                {
                    // The orphaned pods keep running; recreating the same workload must adopt them.
                    yield return Put(gone);
                }
            }
            else
            {
                bool isUpdate = old is not null && random.Chance(0.4);
                yield return Put(new Wanted(work, name, random.NextInt(0, 7), (old?.Version ?? 1) + (isUpdate ? 1 : 0)));
            }

            Apply Put(Wanted wanted)
            {
                there[wanted.Name] = wanted;
                return new Apply(pause, wanted);
            }
        }
    }

    private static TimeSpan Between(Prng random, double min, double max) =>
        TimeSpan.FromMilliseconds(Math.Round(1000 * (min + (random.NextDouble() * (max - min)))));
}
