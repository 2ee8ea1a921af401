using Kapell.Base;

namespace Kapell.Lifecycle;

/// <summary>The part of <c>kapell status</c> about the servers and their keys. As an operation it only observes.</summary>
/// <param name="withApi">False observes only what a <see cref="ServerReport"/> needs.</param>
internal sealed class ClusterStatus(bool withApi) : Operation
{
    private const string NotChecked = "not checked whether lost servers hold them, because the cluster does not answer";

    public override bool NeedsApi => withApi;

    public override bool NeedsClocks => withApi;

    /// <summary>Describes each node whose clock differs from this machine's, with the next step.</summary>
    public static IEnumerable<string> ClockWarnings(Facts facts)
    {
        foreach ((string node, TimeSpan skew) in facts.Api?.Skew.OrderBy(static s => s.Key, StringComparer.Ordinal).ToArray() ?? [])
        {
            string amount = GoDuration.Format(TimeSpan.FromSeconds(Math.Round(skew.Duration().TotalSeconds)));
            yield return $"skew: the clock of {node} is about {amount} {(skew > TimeSpan.Zero ? "ahead of" : "behind")} this machine's"
                + "\n  next: check NTP on both, such as with timedatectl";
        }
    }

    /// <summary>Explains why a disk from before a key rotation reaches no quorum; null if nothing points to that.</summary>
    public static Refuse? OutdatedKeys(Facts facts)
    {
        if (facts.Quorum is not null || facts.Survey.Rekeyed.Count == 0)
        {
            return null;
        }

        return new Refuse(
            $"the store on {string.Join(", ", facts.Survey.Rekeyed)} runs with other keys: this disk seems older than a key rotation",
            $"if kapell status there shows a majority, then here: {Joining.MoveAway(facts)}");
    }

    /// <summary>Describes each other store that acts with this cluster's keys (split brain), with the next step.</summary>
    public static IEnumerable<string> OtherStores(Facts facts) =>
        facts.Survey.Others.Where(a => a.HasQuorum && !facts.IsOurs(a)).DistinctBy(static a => a.Store).Select(a =>
            $"{a.Name} {(a.Epoch.Number == facts.Record.Epoch.Number ? "was recovered too, apart from this server" : "runs another store")}"
                + $": two clusters go on (epoch {a.Epoch} there, {facts.Record.Epoch} here), and a worker may follow either"
                + $"\n  next: decide which one stays. On each server of the other one: {Joining.MoveAway(facts)}");

    /// <summary>
    /// The machines that were started as servers and not removed, and so hold the cluster's keys. The member list is not enough: after a
    /// recovery or restore it lacks the lost servers. Older programs leave the start mark of a server that they remove.
    /// </summary>
    public static IEnumerable<string> KeyHolders(MemberAnswer store, ApiFacts api) => store.NotesUnder(Notes.Start)
        .Where(mark => !(api.Revoked.TryGetValue(mark.Name, out DateTimeOffset removed) && StartMarks.TimeOf(mark.Text) <= removed)
            || store.Note(Notes.Removed + mark.Name) is not null || store.Note(Notes.Invited + mark.Name) is not null)
        .Select(static mark => mark.Name);

    /// <summary>Describes each key that a machine outside the cluster may still use, with the next step.</summary>
    public static IEnumerable<string> KeyWarnings(Facts facts)
    {
        if ((facts.Quorum ?? facts.Survey.Own) is not { } store)
        {
            if (facts.Member == MemberState.Running)
            {
                yield return NotChecked;
            }

            yield break;
        }

        const string Rotate = "\n  next: kapell certificates rotate-authority";
        if (RotationState.Of(store) is { } rotation)
        {
            yield return rotation.UsedSince is not { } since ? "a key rotation is not complete" + Rotate
                : $"the former keys are still accepted; the new ones are in use since {since.UtcDateTime:yyyy-MM-dd HH:mm}Z{Rotate}";
        }
        else if (store.Note(Notes.RotationDue) is { } removed)
        {
            yield return $"{removed} was removed and knew the cluster's keys{Rotate}";
        }

        if (facts.Api is null || !store.HasQuorum)
        {
            yield return NotChecked;
            yield break;
        }

        foreach (string name in KeyHolders(store, facts.Api))
        {
            if (store.Note(Notes.Removed + name) is not null)
            {
                yield return $"the removal of {name} is not complete\n  next: kapell remove "
                    + $"{name}{(name == facts.Name ? ", on another server" : "")}";
            }
            else if (store.Members.All(m => m.Name != name))
            {
                yield return $"{name} was a server and has not come back; its disk may hold the cluster's keys\n  next: if it is lost for "
                    + $"good: kapell remove {name}, which rotates them";
            }
        }
    }

    /// <summary>Waits until every server is healthy, which is the precondition for restarting one; null if they are.</summary>
    /// <param name="work">The operation for the message, such as "keys are rotated".</param>
    public static Wait? AwaitHealth(Facts facts, string work)
    {
        ServerReport report = ServerReport.Of(facts);
        string[] removed = [.. report.Servers.Select(static s => s.Name).Where(n => facts.Quorum?.Note(Notes.Removed + n) is not null)];
        string troubles = report.Troubles + (report.HasQuorum ? "" : "; the store has no majority")
            + (removed.Length > 0 ? $"; the removal of {string.Join(", ", removed)} is not complete" : "")
            + (facts.Api?.Unready is [] ? "" : $"; the API server of {string.Join(", ", facts.Api?.Unready ?? [facts.Name])} is not ready");
        return troubles.Length == 0 ? null : new Wait($"{work} only while all servers are healthy{troubles}",
            $"start them, or take out those that are lost with kapell remove; then {Again}", RetryLimit);
    }

    public override IEnumerable<KnownServer> Servers(MachineRecord record) => record.Servers.Concat(withApi ? record.Former : []);

    protected override Step Decide(Facts facts) => new Done();
}
