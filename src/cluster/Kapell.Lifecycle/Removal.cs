namespace Kapell.Lifecycle;

/// <summary>
/// Removes a machine permanently: drains its pods, removes its etcd member and revokes its certificates. For a server it records that a
/// <see cref="KeyRotation"/> is due. All checks come before the first change.
/// </summary>
/// <param name="keepsKeys">True if no rotation is to follow (<c>--keep-keys</c>).</param>
internal sealed class Removal(string name, bool keepsKeys, TimeSpan drainLimit) : Operation
{
    private const string Majority = "start the servers that do not answer, or add one with kapell invite --control-plane";
    private bool? _holdsKeys; // null until the checks have passed
    private bool _isFenced;

    public override bool NeedsApi => true;

    public override bool NeedsClaims => _holdsKeys is null;

    public override bool NeedsClocks => _holdsKeys is null;

    /// <summary>True if the user gives up the data of the machine's local volumes (<c>--abandon-volumes</c>).</summary>
    public bool AbandonsVolumes { get; init; }

    /// <summary>True once the removal is done, if this or an earlier removal has left a rotation due.</summary>
    public bool IsRotationDue { get; private set; }

    public override void Completed(Step step)
    {
        base.Completed(step);
        _isFenced |= step is WriteNotes;
    }

    protected override Step Decide(Facts facts)
    {
        if (name == facts.Name)
        {
            return new Refuse($"{name} is this machine, and cannot remove itself", "run the command on another server");
        }

        TimeSpan limit = _holdsKeys is null ? TimeSpan.FromSeconds(5) : RetryLimit;
        if (facts is not { Quorum: { } store, Api: { } api })
        {
            return facts.Quorum is null
                ? new Wait($"{name} is not removed: the store has no majority",
                    "start the servers that do not answer. If they are lost for good: kapell recover", limit)
                : new Wait($"{name} is not removed: this server's API server does not answer", $"see kapell status; then {Again}", limit);
        }

        if (ServerReport.Of(facts).WhyNotRemove(name) is { } why)
        {
            return new Wait($"{name} is not removed: {why}", Majority, limit);
        }

        StoreMember? member = store.Members.Where(m => m.Label == name)
            .MinBy(m => facts.Survey.All.Any(a => a.Id == m.Id)); // of two with one name, the dead one first
        bool hasNode = api.Nodes.Any(n => n.Name == name);
        if (_holdsKeys is null && (WrongClock(facts, api) ?? StrandedData(api, hasNode)) is { } first)
        {
            return first;
        }

        _holdsKeys ??= member is not null || ClusterStatus.KeyHolders(store, api).Contains(name);
        if (_holdsKeys == false && !hasNode && !api.Revoked.ContainsKey(name))
        {
            return new Refuse($"the cluster has no machine named {name}", "kubectl get nodes lists them");
        }

        IsRotationDue = !keepsKeys && store.Note(Notes.RotationDue) is not null;
        return (hasNode ? Once(new DrainNode(name, drainLimit)) : null) ?? (_holdsKeys == true ? RemoveServer(facts, store, member) : null)
            ?? Once(new RevokeNode(name) { Says = $"{name} is removed: its certificates are refused, and kapell there stops its pods" })
            ?? new Done();
    }

    /// <summary>A removal revokes the certificates from before its time, so a wrong clock would revoke too few or too many.</summary>
    private Refuse? WrongClock(Facts facts, ApiFacts api)
    {
        string[] others = [.. api.Nodes.Where(n => n is { IsReady: true, IsMachine: true } && n.Name != facts.Name && n.Name != name)
            .Select(static n => n.Name)];
        string[] differing = [.. others.Where(api.Skew.ContainsKey)];
        if (2 * differing.Length <= others.Length)
        {
            return null;
        }

        return new Refuse($"{name} is not removed: this machine's clock differs from that of {string.Join(", ", differing)}",
            "set the clocks; kapell status shows the skew");
    }

    private Step? StrandedData(ApiFacts api, bool hasNode)
    {
        string claims = string.Join(", ", api.Claims.Where(c => c.MayBeOn(name)).Select(static c => c.Name).Order(StringComparer.Ordinal));
        if (claims.Length == 0)
        {
            return null;
        }

        if (AbandonsVolumes || !hasNode)
        {
            return Once(new Say { Says = $"the volumes of these claims stay behind on {name}, and their pods stay Pending: {claims}" });
        }

        return new Refuse($"{name} is not removed: only its disk has the volumes of these claims: {claims}",
            $"kapell remove {name} --move-volumes moves them to other nodes; kapell remove {name} --abandon-volumes gives them up");
    }

    private Step? RemoveServer(Facts facts, MemberAnswer store, StoreMember? member)
    {
        // The rotation is due before the member leaves, in case of a crash. It is due again afterwards, because a rotation under way may
        // have sent new keys to the member in between.
        (string, string?)[] due = keepsKeys ? [] : [(Notes.RotationDue, name)];
        if (!_isFenced)
        {
            return new WriteNotes(store.Url, [(Notes.Removed + name, facts.Name), .. due]);
        }

        if (member is null)
        {
            return store.Note(Notes.Start + name) is null ? null : new WriteNotes(store.Url, [(Notes.Start + name, null), .. due]);
        }

        if (store.Members.All(m => m == member || m.IsLearner))
        {
            IEnumerable<string> following = ServerReport.Of(facts).Servers.Where(static s => s.Follows).Select(static s => s.Name);
            return new PromoteMember(store.Url, store.Members.First(m => m.IsLearner && following.Contains(m.Label)).Id);
        }

        return new RemoveMember(store.Url, member.Id) { Says = $"{name} is no member of the store any more" };
    }
}
