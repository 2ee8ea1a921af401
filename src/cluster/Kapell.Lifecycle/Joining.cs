using System.Globalization;

namespace Kapell.Lifecycle;

/// <summary>
/// Makes this server a new member of a store: a learner, which the store's leader promotes. As an operation it follows an invitation;
/// <see cref="ServerLife"/> takes the same steps when the server's store is outdated or damaged.
/// </summary>
/// <param name="servers">The servers that the invitation's answer names.</param>
internal sealed class Joining(IReadOnlyList<KnownServer> servers, ClusterEpoch epoch) : Operation
{
    public const string Invite = "kapell invite --control-plane, on another server, prints the command that joins this machine again";
    private static readonly TimeSpan InvitedLimit = TimeSpan.FromSeconds(60);
    private bool _hasBegun;

    public static string MoveAway(Facts facts) => $"kapell down, and move {facts.PathOf(Facts.StoreFolder)} away; then {Invite}";

    public static Refuse Removed(Facts facts) =>
        new($"server {facts.Name} was removed from the cluster, or another machine has taken its place", MoveAway(facts))
        {
            StopsPods = true,
        };

    public static Refuse Twin(Facts facts, MemberAnswer twin) =>
        new($"server {facts.Name} runs at {new Uri(twin.Url).Host}{(facts.HasStore ? ", and this disk is a copy of its own" : "")}",
            "stop it there, or make this machine another server: kapell invite --control-plane, with another --node-name and an empty "
                + "--data-dir");

    /// <summary>The next step of a pending <see cref="PendingKind.Join"/>. The local member is stopped.</summary>
    public static Step Next(Facts facts, PendingWork pending)
    {
        if (Target(facts, pending) is not { } via)
        {
            return pending.Store == 0
                ? new Wait("no server of the cluster has a majority, so this one cannot join", "are the ports 2379, 2380 and 6443 open "
                    + $"between the servers? kapell status, on a server, shows its health. Then {Again}", InvitedLimit)
                : new Wait("this server's store is outdated, and it joins again when the other servers have a majority",
                    "start them. If they are lost for good: kapell recover, on the server with the newest store", null);
        }

        if (via.Note(Notes.Removed + facts.Name) is not null)
        {
            return Removed(facts);
        }

        MemberAnswer[] living = [.. facts.Survey.Others.Where(a => a.Store == via.Store && via.Members.Any(m => m.Id == a.Id))];
        if (living.FirstOrDefault(a => via.Members.Any(m => m.Id == a.Id && m.Name == facts.Name)) is { } twin)
        {
            return Twin(facts, twin);
        }

        // An earlier attempt may have added the learner. One that has run on this disk has forgotten its log, and is not used again.
        StoreMember[] former = [.. via.Members.Where(m => m.Name == facts.Name || m.Id == facts.Record.Member)];
        StoreMember? added = via.Members.FirstOrDefault(m => m.PeerUrl == facts.PeerUrl);
        if (added is null)
        {
            StoreMember? down = former.Concat(via.Members).FirstOrDefault(m => !m.IsLearner && !living.Any(a => a.Id == m.Id));
            return new AddLearner(via.Url, facts.PeerUrl, down?.Id ?? 0);
        }

        if (added.Name.Length > 0 || former.Contains(added))
        {
            // Peer URLs are unique. The former member is removed after the addition, so that the number of members never drops.
            return new MoveMember(via.Url, added.Id, string.Create(CultureInfo.InvariantCulture, $"https://{added.Id:x}.invalid:2380"));
        }

        if (former.Length > 0)
        {
            return new RemoveMember(via.Url, former[0].Id);
        }

        if (via.Note(Notes.StepDone + facts.Name) is not null)
        {
            return new WriteNotes(via.Url, (Notes.StepDone + facts.Name, null)); // this disk's keys may be a step behind that report
        }

        return new SaveRecord(Joined(facts, via, added, pending.Aside.Length > 0 ? pending.Aside : null));
    }

    public override void Completed(Step step)
    {
        base.Completed(step);
        _hasBegun = true;
    }

    protected override Step Decide(Facts facts)
    {
        if (!_hasBegun)
        {
            return new SaveRecord(facts.Record with
            {
                Epoch = epoch,
                Servers = servers,
                Former = [],
                Store = 0,
                Pending = new PendingWork(PendingKind.Join),
            });
        }

        if (facts.Record.Pending is not { Kind: PendingKind.Join } pending)
        {
            return new Done();
        }

        return Target(facts, pending) is { } via && via.Note(Notes.Removed + facts.Name) is not null
            ? new WriteNotes(via.Url, (Notes.Removed + facts.Name, null), (Notes.Invited + facts.Name, facts.PeerUrl))
            : Next(facts, pending);
    }

    private static MemberAnswer? Target(Facts facts, PendingWork pending) => facts.Survey.Others
        .Where(a => a.HasQuorum && (pending.Store == 0 ? a.Epoch == facts.Record.Epoch
            : a.Store == pending.Store || a.ServersOfReplaced(pending.Store) is not null))
        .MaxBy(static a => a.Epoch.Number);

    private static MachineRecord Joined(Facts facts, MemberAnswer via, StoreMember own, string? aside)
    {
        StoreMember[] others = [.. via.Members.Where(static m => m.Name.Length > 0)];
        string url = $"https://{new Uri(facts.PeerUrl).Host}:{new Uri(via.Url).Port}";
        return facts.Record with
        {
            Epoch = via.Epoch,
            Store = via.Store,
            Member = own.Id,
            Replaces = null,
            Former = [],
            Seed = string.Join(',', others.Select(static m => string.Create(CultureInfo.InvariantCulture, $"{m.Id:x}={m.PeerUrl}"))),
            Servers = [.. others.Select(static m => new KnownServer(m.ClientUrl, m.Name)), new KnownServer(url, facts.Name)],
            MarksAfter = via.Revision,
            HasRun = false,
            Pending = facts.HasStore ? new PendingWork(PendingKind.SetAside, Aside: StoreSwap.AsideNameForJoin(facts, aside)) : null,
        };
    }
}
