using Kapell.Lifecycle;

namespace Kapell.Sim.Life;

/// <summary>Faults that the product once had, with which a test proves that the simulation finds them.</summary>
internal enum LifeBreakage
{
    None,

    /// <summary>A restore does not ask whether the backup's cluster lives.</summary>
    RestoresBesideLivingCluster,

    /// <summary>A server follows any newer epoch, also a restore's.</summary>
    FollowsAnyEpoch,

    /// <summary>When all servers answer, a recovery needs no confirmation.</summary>
    RecoversUnconfirmed,

    /// <summary>
    /// Only members count as holders of the keys, so the removal of a server that a recovery has given up rotates nothing.
    /// </summary>
    ForgetsLostServers,
}

/// <summary>Puts a <see cref="LifeBreakage"/> back by changing the input of the product's code.</summary>
internal static class LifeBreakages
{
    public static Facts Distort(this LifeBreakage breakage, Operation operation, Facts facts) => (breakage, operation) switch
    {
        (LifeBreakage.RestoresBesideLivingCluster, Restoration) => facts with { Survey = Survey.None },
        (LifeBreakage.FollowsAnyEpoch, ServerLife) => WithNotes(facts, answer => answer.Epoch.Number <= facts.Record.Epoch.Number
            ? answer.Notes : new Dictionary<string, StoreNote>(
                answer.Notes)
            { [Notes.Replaces] = new($"{answer.Store:x}\n{facts.Record.Store:x} {facts.Name}", 1) }),
        (LifeBreakage.ForgetsLostServers, Removal or ClusterStatus) => WithNotes(facts, static answer =>
            answer.Notes.Where(static n => !n.Key.StartsWith(Notes.Start, StringComparison.Ordinal)).ToDictionary()),
        _ => facts,
    };

    public static string[] Confirmed(this LifeBreakage breakage, Machine machine, string[] typed) =>
        breakage == LifeBreakage.RecoversUnconfirmed && typed.Length == 0
            ? [.. machine.Record.Servers.Select(static s => s.Name).Where(name => name != machine.Name)] : typed;

    private static Facts WithNotes(Facts facts, Func<MemberAnswer, IReadOnlyDictionary<string, StoreNote>> notes) => facts with
    {
        Survey = facts.Survey with
        {
            Own = facts.Survey.Own is { } own ? own with { Notes = notes(own) } : null,
            Others = [.. facts.Survey.Others.Select(answer => answer with { Notes = notes(answer) })],
        },
    };
}
