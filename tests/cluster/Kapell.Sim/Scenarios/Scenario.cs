using Kapell.Sim.World;

namespace Kapell.Sim.Scenarios;

/// <summary>A scripted run that a correct cluster passes, and an injected bug that must make it fail.</summary>
/// <param name="Bug">The bug that the scenario guards against: an etcd issue, or a description of one of Kapell's.</param>
/// <param name="Sign">Text that the failure message must contain when the bug is injected.</param>
internal sealed record Scenario(string Name, string Bug, SimOptions Options, Action<Simulation> Play, Breakage Damage, string Sign)
{
    public void Run(ulong seed, bool damaged)
    {
        using Simulation sim = new(seed, damaged ? Options with { Breakage = Damage } : Options);
        sim.Elect();
        Play(sim);
    }
}
