using Kapell.SystemTests.Year.Cluster;

namespace Kapell.SystemTests.Year.Faults;

/// <summary>A machine loses all packets to and from the others.</summary>
/// <remarks>The end of a <c>kapell lab cut</c> would also set the year's clocks back.</remarks>
internal sealed class Cut(string machine) : Step($"cut {machine}", machine)
{
    private const string Drop = """
        nft -f - <<END
        table inet cut {
          chain in { type filter hook prerouting priority -400; iifname eth0 drop; }
          chain out { type filter hook postrouting priority 400; oifname eth0 drop; }
        }
        END
        """;

    public static IEnumerable<Step> Choices(Shape shape) => shape.Machines.Select(static name => new Cut(name));

    public override async Task RunAsync(YearCluster cluster, Func<Task> meanwhile)
    {
        await cluster[machine].RunAsync(Drop);
        await meanwhile();
        if (!cluster[machine].IsLost)
        {
            await cluster[machine].RunAsync("nft 'add table inet cut; delete table inet cut'"); // A reboot has deleted it already.
        }
    }
}
