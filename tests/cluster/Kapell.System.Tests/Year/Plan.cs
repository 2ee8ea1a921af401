using Kapell.SystemTests.Year.Acts;
using Kapell.SystemTests.Year.Cluster;
using Kapell.SystemTests.Year.Faults;

namespace Kapell.SystemTests.Year;

/// <summary>A shape and its episodes. The text is a replay list: <c>SHAPE; STEP + STEP; STEP</c>.</summary>
internal sealed record Plan(Shape Shape, IReadOnlyList<Step[]> Episodes)
{
    /// <summary>Each kind lists the steps that a shape allows. The kinds are equally likely.</summary>
    private static readonly Func<Shape, IEnumerable<Step>>[] Kinds =
    [
        ProcessFault.Kills, ProcessFault.Freezes, MachineCrash.Choices, MachineCrash.NewAddresses, MachineFreeze.Choices, Cut.Choices,
        FullDisk.Choices, GreedyPod.Choices, BitFlip.Choices, WrongClock.Choices, DeadWebhook.Choices, LostWorker.Choices, Linger.Choices,
        RollOut.Choices, ConfigMapEdit.Choices, Drain.Choices, Restart.Choices, Replacement.Choices, KeyRotation.Choices, Undelete.Choices,
    ];

    /// <summary>The kinds of a shape with <see cref="Shape.HasCopies"/>, which every third seed has. Its own are twice as likely.</summary>
    private static readonly Func<Shape, IEnumerable<Step>>[] KindsWithCopies =
        [.. Kinds, VolumeMove.Choices, VolumeMove.Choices, VolumeRestore.Choices, VolumeRestore.Choices];

    /// <summary>Draws a year. A longer year of the same seed begins with the same episodes.</summary>
    public static Plan Draw(int seed, int episodes)
    {
        Random random = new(seed);
        Shape shape = Shape.Draw(random) with { HasCopies = seed % 3 == 0 };
        return new Plan(shape, [.. Enumerable.Range(0, episodes).Select(_ => DrawEpisode(random, shape))]);
    }

    public static Plan Parse(string text)
    {
        const StringSplitOptions Trimmed = StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries;
        string[] parts = text.Split(';', Trimmed);
        Shape shape = Shape.Parse(parts[0]);
        Step[] known = [.. StepsOf(shape)];
        Step Find(string name) => Array.Find(known, step => step.ToString() == name)
            ?? throw new FormatException($"\"{name}\" is no step of this shape, which has: {string.Join<Step>(", ", known)}");
        return new Plan(shape, [.. parts[1..].Select(episode => episode.Split(" + ", Trimmed).Select(Find).ToArray())]);
    }

    public static IEnumerable<Step> StepsOf(Shape shape) => KindsOf(shape).SelectMany(kind => kind(shape)).Concat(TimeJump.Choices);

    public static string Describe(Step[] episode) => string.Join<Step>(" + ", episode);

    public override string ToString() => string.Join("; ", [Shape.ToString(), .. Episodes.Select(Describe)]);

    private static Func<Shape, IEnumerable<Step>>[] KindsOf(Shape shape) => shape.HasCopies ? KindsWithCopies : Kinds;

    private static Step[] DrawEpisode(Random random, Shape shape)
    {
        T Pick<T>(T[] choices) => choices[random.Next(choices.Length)];

        List<Step> steps = [];
        int count = random.Next(1, 4);
        while (steps.Count < count)
        {
            Step[] choices = [.. Pick(KindsOf(shape))(shape).Where(step => steps.All(earlier => MayFollow(earlier, step)))];
            if (choices.Length > 0)
            {
                steps.Add(Pick(choices));
            }
        }

        return random.Next(5) < 2 ? [.. steps, Pick(TimeJump.Choices)] : [.. steps];
    }

    private static bool MayFollow(Step earlier, Step later)
    {
        bool isSameKind = earlier.GetType() == later.GetType();
        if (earlier.Harmed.Intersect(later.Harmed).Any())
        {
            return !isSameKind && !earlier.StopsMachine;
        }

        return !isSameKind || later.Harmed.Count > 0;
    }
}
