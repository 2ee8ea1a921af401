namespace Kapell.SystemTests.Year.Cluster;

/// <summary>A fault, a jump of the clocks or an act of the owner. <c>Plan</c> lists the kinds.</summary>
/// <param name="text">The step's name in a replay list.</param>
/// <param name="harmed">The machines that need not work while the step lasts.</param>
internal abstract class Step(string text, params string[] harmed)
{
    public IReadOnlyList<string> Harmed => harmed;

    /// <summary>True if no later step of the episode can reach the harmed machines.</summary>
    public virtual bool StopsMachine => false;

    /// <summary>Begins the step, awaits <paramref name="meanwhile"/> for the episode's later steps, and ends it.</summary>
    public abstract Task RunAsync(YearCluster cluster, Func<Task> meanwhile);

    public override string ToString() => text;
}
