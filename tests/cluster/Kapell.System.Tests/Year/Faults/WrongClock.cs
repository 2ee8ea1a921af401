using Kapell.SystemTests.Year.Cluster;

namespace Kapell.SystemTests.Year.Faults;

/// <summary>The clock of one machine, or of all, is wrong by hours or months, and is then set right.</summary>
internal sealed class WrongClock(string name, string[] machines, int hours) : Step($"clock {name} {hours:+0;-0}h", machines)
{
    public static IEnumerable<Step> Choices(Shape shape) => ((int[])[9, -9, 2400, -2400]).SelectMany(hours => shape.Machines
        .Select(machine => new WrongClock(machine, [machine], hours)).Append(new WrongClock("all", shape.Machines, hours)));

    public override async Task RunAsync(YearCluster cluster, Func<Task> meanwhile)
    {
        await SetErrorAsync(cluster, TimeSpan.FromHours(hours));
        await meanwhile();
        await SetErrorAsync(cluster, TimeSpan.Zero);
    }

    private Task SetErrorAsync(YearCluster cluster, TimeSpan error)
    {
        foreach (string machine in Harmed)
        {
            cluster[machine].ClockError = error;
        }

        return cluster.SetClocksAsync();
    }
}
