using Kapell.Base;
using Kapell.Sim.Checks;
using Kapell.Sim.Faults;
using Kapell.Sim.World;

namespace Kapell.Sim;

/// <summary>The statistics of one simulation run.</summary>
internal sealed record RunReport(ulong Seed, ulong Unseed, int Members, int Operations, int Acknowledged, int Entries, int Elections,
    int Starts, int WatchEvents, int Expired, int Undecided, long Milliseconds)
{
    public override string ToString() =>
        $"seed={Seed} unseed={Unseed:x16} members={Members} operations={Operations} acknowledged={Acknowledged} entries={Entries} "
            + $"elections={Elections} starts={Starts} events={WatchEvents} expired={Expired} undecided={Undecided} "
            + $"simulated={Milliseconds}ms";
}

/// <summary>One random run: derives a cluster, clients and faults from the seed, then heals all faults and runs every check.</summary>
internal static class RandomRun
{
    public static RunReport Of(ulong seed, Breakage? breakage = null, Action<string>? trace = null)
    {
        Prng prng = new(seed ^ 0x5EED);
        int members = prng.NextInt(0, 10) switch { 0 => 1, 1 => 2, 2 or 3 or 4 or 5 => 3, 6 => 4, 7 or 8 => 5, _ => 7 };
        int keepVoters = (seed % 4) switch { 0 => 3, 1 when seed % 8 == 1 => 5, _ => 0 };
        SimOptions options = new()
        {
            Members = members,
            PreVote = !prng.Chance(0.1),
            SegmentBytes = prng.Chance(0.5) ? 16384 : 8192,
            CheckpointEntries = (ulong)prng.NextInt(20, 150),
            Retention = SimOptions.Keep(prng.NextInt(0, 40)) with { BytesForLagging = prng.Chance(0.5) ? 0 : 4096 },
            PromoteAfterMilliseconds = keepVoters == 0 && prng.Chance(0.3) ? prng.NextInt(100, 3000) : 0,
            KeepVoters = keepVoters,
            IsShortOfMemory = breakage is null && seed % 7 < 4,
            HasValueFiles = (breakage is null || breakage.FlushesAfterFailedWriteBack) && seed % 11 < 7,
            SnapshotMilliseconds = seed % 17 >= 12 ? 1000 : 0,
            Moves = seed % 3 == 0,
            MarksStarts = seed % 5 < 2,
            ClockDriftMillionths = prng.Chance(0.4) ? prng.NextInt(1, 50_000) : 0,
            Breakage = breakage ?? Breakage.None,
            Trace = trace,
        };
        using Simulation sim = new(seed, options);
        Workload workload = new(sim, sim.Split());
        Nemesis nemesis = new(sim, sim.Split());
        workload.Begin();
        nemesis.Begin();
        DiskErrors? diskErrors = seed % 13 >= 7 ? new(sim, sim.Split()) : null;
        diskErrors?.Begin();
        sim.RunFor(prng.NextInt(10_000, 40_000));
        workload.End();
        nemesis.End();
        diskErrors?.End();
        sim.Settle(also: () => nemesis.IsDone && workload.IsDone);
        return new RunReport(
            seed, sim.Unseed.Value, members, sim.Operations.Count, sim.Operations.Count(static o => o.State == OperationState.Done),
            sim.Checks.AppliedCount, sim.LeaderElections, sim.Restarts, workload.WatchEvents, sim.Checks.Leases.Expired, sim.Undecided,
            sim.EventQueue.Now / 1000);
    }
}
