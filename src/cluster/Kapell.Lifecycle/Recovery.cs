using System.Globalization;
using Kapell.Base;

namespace Kapell.Lifecycle;

/// <summary>
/// Continues a cluster on this server alone after its store has lost the quorum. A copy of this server's data becomes a new store in a new
/// epoch, and the former store is kept. Servers that turn out to be alive find themselves in the new store's notes, and join it.
/// </summary>
/// <param name="confirmed">The servers that the user gives up (<c>--lost</c>). Without the right names nothing is changed.</param>
internal sealed class Recovery(IReadOnlyList<string> confirmed) : Operation
{
    /// <summary>The value of <c>--lost</c> by which a lone server's owner gives up the writes that its log has lost.</summary>
    public const string LastWrites = "writes";

    /// <summary>The value of <c>--lost</c> if no other server is known.</summary>
    public const string NoServer = "none";

    private bool _isCommitted;

    public override IEnumerable<KnownServer> Servers(MachineRecord record) => record.Servers.Concat(record.Former);

    public override bool NeedsUnreadable(MachineRecord record) => !_isCommitted;

    public override void Completed(Step step)
    {
        base.Completed(step);
        _isCommitted |= step is SaveRecord;
    }

    protected override Step Decide(Facts facts)
    {
        if (_isCommitted)
        {
            return StoreSwap.Next(facts) ?? new Done();
        }

        if ((Obstacle(facts) ?? Once(new InspectStore())) is { } first)
        {
            return first;
        }

        string[] servers = [.. facts.Record.Servers.Select(static s => s.Name.Length > 0 ? s.Name : s.Url)
            .Concat((facts.Content?.Answer.Members ?? []).Select(static m => m.Name).Where(static n => n.Length > 0))
            .Where(n => n != facts.Name).Distinct().Order(StringComparer.Ordinal)];
        if ((NewerSurvivor(facts) ?? Unconfirmed(facts, servers) ?? Once(new StopServer()) ?? Once(new BuildStore())) is { } next)
        {
            return next;
        }

        MachineRecord record = facts.Record;
        MemberAnswer own = facts.Content!.Answer; // BuildStore has read the store
        ClusterEpoch epoch = new(Math.Max(record.Epoch.Number, facts.Survey.All.Append(own).Max(static a => a.Epoch.Number)) + 1,
            facts.Random);
        string[] replaced = [.. own.Replaced() ?? [record.Replaces ?? ""], $"{MemberAnswer.Hex(own.Store)} {string.Join(' ', servers)}"];
        return new SaveRecord(record with
        {
            Epoch = epoch,
            Store = 0,
            Member = 0,
            Seed = null,
            Replaces = string.Join('\n', replaced).Trim(),
            Servers = [],

            // The record may lack a server that has just joined. Unless it is asked later, its own recovery would go unnoticed.
            Former = [.. record.Servers.Concat(own.Servers.Where(s => s.Name != facts.Name)).Concat(record.Former)
                .DistinctBy(static s => s.Url)],
            MarksAfter = 0,
            Pending = new PendingWork(PendingKind.Swap,
                Aside: StoreSwap.AsideName(facts, $"{Facts.StoreFolder}.epoch-{record.Epoch.Number}")),
        })
        {
            Says = $"epoch {epoch} begins at revision {own.Revision}. {Missing(facts)}",
        };
    }

    private static Refuse? Obstacle(Facts facts)
    {
        if (facts.Record.Pending is { Kind: PendingKind.Swap or PendingKind.SetAside })
        {
            return new Refuse("this server's store is being replaced already",
                $"kapell up --data-dir {ShellText.Quote(facts.DataDir)} finishes that");
        }

        if (!facts.HasStore || facts.Record is { Seed: not null, HasRun: false })
        {
            return new Refuse($"{facts.DataDir} holds no server's complete store",
                "run it on a server that is left, or name its folder with --data-dir; without one, kapell restore takes a backup");
        }

        if (facts.StorePlace == StorePlace.MountPoint && facts.Survey.All.All(static a => !a.HasQuorum))
        {
            return new Refuse($"{facts.PathOf(Facts.StoreFolder)} is a mount point, so a recovered store cannot take its place",
                "kapell down --force; mount that disk elsewhere, and replace the folder with a link to it; then repeat this");
        }

        if (facts.Survey.All.FirstOrDefault(static a => a.HasQuorum) is { } living)
        {
            return new Refuse($"the cluster needs no recovery: the store on {living.Name} has a leader",
                facts.IsOurs(living) || facts.Successor is not null ? "kapell up brings this server back; kapell status shows the others"
                    : $"that is another store than this server's. To join it: {Joining.MoveAway(facts)}");
        }

        if (2 * facts.Survey.Rekeyed.Count > facts.Record.Servers.Count)
        {
            return ClusterStatus.OutdatedKeys(facts);
        }

        return facts.Successor is not { } newer ? null : new Refuse($"the cluster was recovered on {newer.Name} already",
            $"run kapell recover on {newer.Name} if its store has no majority; then kapell up here, and this server joins it");
    }

    private static Refuse? NewerSurvivor(Facts facts) =>
        facts.Content?.Answer is { } own && facts.Survey.Others.Where(a => a.Store == own.Store).MaxBy(static a => a.Revision) is { } other
            && other.Revision > own.Revision
            ? new Refuse($"the store on {other.Name} is newer (revision {other.Revision}, here {own.Revision})",
                $"run kapell recover on {other.Name}; then kapell up here, and this server joins it")
            : null;

    private static string Missing(Facts facts)
    {
        if (facts.Content?.LastWrite is not { } at)
        {
            return facts.IsLogCut ? "The writes from the damage on are missing" : "Writes that only the lost servers had are missing";
        }

        return string.Create(CultureInfo.InvariantCulture, $"This server's store ends at {at.UtcDateTime:yyyy-MM-dd HH:mm:ss}Z, ")
            + $"{(facts.Now - at).TotalSeconds:0} s ago: whatever {(facts.IsLogCut ? "it" : "the lost servers")} accepted after that is "
            + "missing";
    }

    private Refuse? Unconfirmed(Facts facts, string[] servers)
    {
        // An address may have passed to another server, so the member's id tells who has answered.
        string[] silent = [.. servers.Except(facts.Survey.Others.Where(facts.IsOurs).SelectMany(a =>
            a.Members.Concat(facts.Content?.Answer.Members ?? []).Where(m => m.Id == a.Id).Select(static m => m.Name)))];
        // The list is never empty, so that a command without --lost confirms nothing.
        (string[] lost, string state) = silent.Length > 0
            ? (silent, $"{string.Join(',', silent)} {(silent.Length == 1 ? "does" : "do")} not answer, and this server has no majority")
            : servers.Length > 0 ? (servers, "all servers answer, but none leads: an election may be under way, or port 2380 blocked")
            : ([NoServer], "no other server is known, so kapell up should be enough");
        if (lost.SequenceEqual(confirmed.Order(StringComparer.Ordinal)))
        {
            return null;
        }

        if (facts.Survey.Unreadable.Select(static s => s.Name).Intersect(silent).ToArray() is [_, ..] listening)
        {
            state += $". Something listens on {string.Join(',', listening)}: if this server was removed and the keys were rotated, the "
                + "cluster goes on there, and a recovery makes a second one. See kapell status there first";
        }

        string names = string.Join(',', lost);
        return new Refuse(
            confirmed.Count == 0 ? $"{state}. {Missing(facts)} after a recovery"
                : $"the servers that a recovery gives up are {names}, not {string.Join(',', confirmed)}: {state}",
            "start them if you can: then nothing is missing. If they are lost for good: "
                + $"kapell recover --data-dir {ShellText.Quote(facts.DataDir)} "
                + $"--lost={names}");
    }
}
