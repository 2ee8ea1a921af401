using Kapell.Base;
using Kapell.Sim.Faults;
using Kapell.Sim.World;

namespace Kapell.Sim;

/// <summary>
/// One random run in which bits flip beside the nemesis's faults. In the end no damage may be left, and every member must have every
/// acknowledged write. Its client only writes, because a read may fail until the repair.
/// </summary>
internal static class BitFlipRun
{
    public const int Keys = 40;

    /// <returns>The numbers of flips in values and in other files, and of members that were replaced.</returns>
    public static (int Values, int Files, int Replaced) Of(ulong seed, Action<string>? trace = null)
    {
        Prng prng = new(seed ^ 0xF11B);
        SimOptions options = new()
        {
            Members = prng.Chance(0.7) ? 3 : 5,
            CheckpointEntries = (ulong)prng.NextInt(20, 150),
            Retention = SimOptions.Keep(prng.NextInt(0, 40)),
            HasValueFiles = true,
            FlipsBits = true,
            Trace = trace,
        };
        using Simulation sim = new(seed, options);
        Nemesis nemesis = new(sim, sim.Split(), changesMembers: false);
        BitFlips flips = new(sim, sim.Split());
        nemesis.Begin();
        flips.Begin();
        for (int writes = prng.NextInt(300, 900); writes > 0; writes--)
        {
            int member = prng.NextInt(1, sim.NextNumber);
            sim.Clients.Put(member, $"k{prng.NextInt(0, Keys)}", $"value {writes}");
            if (prng.Chance(0.01) && sim.Leader is { } leader)
            {
                sim.Clients.Compact(member, Math.Max(1, leader.Store.Revision - prng.NextInt(0, 50)), physical: false);
            }

            sim.RunFor(prng.NextInt(1, 60));
        }

        nemesis.End();
        flips.End();
        sim.Settle(also: () => flips.IsRepaired, ticks: 1200);
        return (flips.Values, flips.Files, flips.Replaced);
    }
}
