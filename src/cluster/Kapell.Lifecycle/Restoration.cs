namespace Kapell.Lifecycle;

/// <summary>Makes the first server of a new store from a backup. No other server ever gives up its own store for that one.</summary>
/// <param name="servers">The servers that the backup names.</param>
/// <param name="epoch">The backup's epoch.</param>
/// <param name="isCopy">True if the user wants a second cluster beside the backup's (<c>--copy</c>).</param>
internal sealed class Restoration(IReadOnlyList<KnownServer> servers, ClusterEpoch epoch, bool isCopy) : Operation
{
    private bool _isCommitted;

    /// <summary>Refuses a restore, or the first start after one, while the backup's cluster may have newer data.</summary>
    /// <param name="first">A step that must come before the advised one.</param>
    public static Refuse? Refusal(Survey survey, string first)
    {
        const string Copy = "For a second cluster beside it, restore with --copy";
        string[] alive = [.. survey.Others.Select(static a => a.Name).Order(StringComparer.Ordinal)];
        if (survey.Others.FirstOrDefault(static a => a.HasQuorum) is { } living)
        {
            return new Refuse($"the backup's cluster still runs, on {string.Join(", ", alive)}, and has newer data than the backup",
                $"{first}to bring this machine back as a server, run kapell invite --control-plane on {living.Name}, and its command here. "
                    + $"For deleted objects: kapell restore --only NAMESPACE there. {Copy}");
        }

        if (alive.Length > 0)
        {
            return new Refuse(
                $"the backup's cluster has no majority, but its store on {string.Join(", ", alive)} may be newer than the backup",
                $"{first}start the other servers, or run kapell recover on {alive[0]}. That first says when its store ends; if the backup "
                    + $"ends later, stop that server and restore again. {Copy}");
        }

        return survey.Unreadable is not [{ } server, ..] ? null
            : new Refuse($"the backup's server {server.Name} may still run: {server.Url} is open, but does not accept the backup's keys",
                $"{first}see kapell status there, and stop that server if the backup is to replace it. {Copy}");
    }

    public override IEnumerable<KnownServer> Servers(MachineRecord record) => isCopy || _isCommitted ? [] : servers;

    public override bool NeedsUnreadable(MachineRecord record) => true;

    public override void Completed(Step step)
    {
        base.Completed(step);
        _isCommitted |= step is SaveRecord { Record.Pending.Kind: PendingKind.Swap };
    }

    protected override Step Decide(Facts facts)
    {
        if (_isCommitted)
        {
            return StoreSwap.Next(facts) ?? new Done();
        }

        if (facts.HasStore || (facts.Record.Pending?.Kind == PendingKind.Swap && facts.Record.Replaces != ""))
        {
            return new Refuse($"{facts.DataDir} holds a cluster or a node already",
                "choose an empty folder with --data-dir, or move the old one away");
        }

        if (Refusal(facts.Survey, "") is { } refusal)
        {
            return refusal;
        }

        if (facts.Record.Pending?.Kind != PendingKind.Restore)
        {
            return new SaveRecord(facts.Record with { Pending = new PendingWork(PendingKind.Restore) });
        }

        if (Once(new BuildStore()) is { } build)
        {
            return build;
        }

        // With the original's keys, the original's nodes and clients would take the copy for their cluster.
        if (isCopy && Once(new ReplaceIdentity()) is { } replace)
        {
            return replace;
        }

        return new SaveRecord(new MachineRecord
        {
            Epoch = new ClusterEpoch(epoch.Number + 1, facts.Random),
            Replaces = "",
            Former = isCopy ? [] : servers,
            Marks = facts.Record.Marks,
            Pending = new PendingWork(PendingKind.Swap, Aside: StoreSwap.AsideName(facts)),
        });
    }
}
