namespace Kapell.SystemTests.Drills;

/// <summary>How often a drill's clients write, and how long they may have to wait.</summary>
/// <param name="GapMax">The longest time between two acknowledged writes while a majority of the servers is up.</param>
internal sealed record Pace(TimeSpan Pause, TimeSpan ConnectMax, TimeSpan WriteMax, TimeSpan GapMax)
{
    public static Pace IdleMachine { get; } =
        new(TimeSpan.FromSeconds(0.2), TimeSpan.FromSeconds(0.3), TimeSpan.FromSeconds(2), TimeSpan.FromSeconds(5));

    public static Pace BusyMachine { get; } =
        new(TimeSpan.FromSeconds(0.5), TimeSpan.FromSeconds(1), TimeSpan.FromSeconds(5), TimeSpan.FromMinutes(1));
}
