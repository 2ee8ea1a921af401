using Kapell.SystemTests.Year.Cluster;

namespace Kapell.SystemTests.Year.Acts;

/// <summary>Commands of the owner. One that fails or is interrupted is run again after the faults, and must then succeed.</summary>
/// <param name="isInterrupted">True if each command is killed after half a second.</param>
internal abstract class Act(string text, bool isInterrupted, params string[] harmed)
    : Step(isInterrupted ? $"{text} interrupted" : text, harmed)
{
    private const double AttemptSeconds = 30, InterruptedSeconds = 0.5;

    /// <summary>The commands that the owner begins during the episode.</summary>
    protected abstract string[] Commands(YearCluster cluster);

    /// <summary>The commands that follow after the faults.</summary>
    protected virtual string[] LaterCommands => [];

    /// <summary>See <see cref="YearCluster.LastChores"/>.</summary>
    protected virtual string[] LastCommands => [];

    protected virtual Machine Place(YearCluster cluster) => cluster.Servers[0];

    public override async Task RunAsync(YearCluster cluster, Func<Task> meanwhile)
    {
        Machine place = Place(cluster);
        Queue<string> left = new(Commands(cluster));
        while (left.TryPeek(out string? next) && await place.AttemptAsync(next, isInterrupted ? InterruptedSeconds : AttemptSeconds))
        {
            left.Dequeue();
        }

        Func<Task> Demand(string command) => () =>
            cluster.Owner.DemandAsync($"`{command.Split('\n')[0]}` succeeds", () => place.RunAsync(command, Owner.CommandSeconds));
        cluster.Chores.AddRange(left.Concat(LaterCommands).Select(Demand));
        cluster.LastChores.AddRange(LastCommands.Select(Demand));
        await meanwhile();
    }

    /// <summary>Returns an act whole and interrupted.</summary>
    protected static IEnumerable<Step> BothWays(Func<bool, Act> create) => [create(false), create(true)];
}
