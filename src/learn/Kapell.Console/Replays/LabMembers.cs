using Kapell.Lab.Facts;
using Kapell.WebConsole.Quorum;

namespace Kapell.WebConsole.Replays;

/// <summary>Describes a lab's store as the console and the replays see it. A member that does not answer is still a member.</summary>
internal static class LabMembers
{
    public static QuorumFacts Of(LabFacts facts) => new()
    {
        Name = facts.Name,
        Members = [.. facts.Machines.Where(static m => !m.IsWorker)
            .Select(static m => new Member
            {
                Name = m.Name, State = m.State, Answers = m.Member is not null, Leader = m.Member?.Leader ?? "", Term = m.Member?.Term ?? 0,
                Log = m.Member?.LogIndex ?? 0, Revision = m.Member?.Revision ?? 0,
            })],
        Leader = facts.Store?.Leader ?? "",
        Term = facts.Store?.Term ?? 0,
        Voters = facts.Store?.Members ?? facts.Machines.Count(static m => !m.IsWorker),
        Majority = facts.Store?.Quorum ?? (facts.Machines.Count(static m => !m.IsWorker) / 2) + 1,
        MayFail = facts.Store?.MayFail ?? 0,
        Cuts = [.. facts.Faults.Where(static f => f.Kind == "cut").Select(static f => f.Machines)],
        OtherFaults = [.. facts.Faults.Where(static f => f.Kind is "delay" or "clock" or "fill")
            .Select(static f => new Caption(f.Kind, f.Text, KoreanVerdicts.Of(f)))],
        CanBreak = true,
        CanReplay = facts.Kind == "store",
    };
}
