using Kapell.SystemTests.Year.Cluster;

namespace Kapell.SystemTests.Year.Faults;

/// <summary>Hours or months pass on all machines, so that tokens, certificates, backups and history expire.</summary>
internal sealed class TimeJump(int hours) : Step($"pass {hours}h")
{
    public static Step[] Choices { get; } = [new TimeJump(2), new TimeJump(72), new TimeJump(720), new TimeJump(2160)];

    public override async Task RunAsync(YearCluster cluster, Func<Task> meanwhile)
    {
        cluster.Age += TimeSpan.FromHours(hours);
        await cluster.SetClocksAsync();
        await meanwhile();
    }
}
