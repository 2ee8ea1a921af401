namespace Kapell.Lifecycle;

/// <summary>
/// Drives a rotation of all keys, one server at a time so that the others keep serving. Each server's <see cref="KeyFollower"/> does the
/// work. The state is in the store, so any server resumes the rotation.
/// </summary>
/// <param name="mustFinish">True to retire the old keys even if pods or nodes may still use them.</param>
internal sealed class KeyRotation(bool mustFinish) : Operation
{
    /// <summary>The time after which a rotation's keys count as lost if no server has sent them. A follower needs two rounds.</summary>
    private static readonly TimeSpan KeysLimit = TimeSpan.FromSeconds(40);

    /// <summary>The rotation whose keys this command has made, and the revision of the state that it is to replace.</summary>
    private (RotationState State, long Replaces)? _draft;
    private string? _followed; // the id of the rotation that was last seen under way

    public override bool NeedsApi => true;

    protected override Step Decide(Facts facts)
    {
        if (ClusterStatus.AwaitHealth(facts, "keys are rotated") is { } wait)
        {
            return wait;
        }

        MemberAnswer store = facts.Quorum!; // the servers are healthy
        RotationState? state = RotationState.Of(store);
        if (state is null && _followed is not null && store.Note(Notes.RotationDue) is null)
        {
            return new Done
            {
                Says = "the former keys are no longer trusted. Kubeconfigs that were copied elsewhere: kapell kubeconfig prints new ones",
            };
        }

        if (_draft?.Replaces != RevisionOf(store, Notes.Rotation) || _draft?.State.Id != facts.NextKeys)
        {
            _draft = null;
        }

        // A new rotation may replace one at any step: every server goes on trusting the keys that any other uses, until the last step.
        if (state is null || _draft is not null || (facts.NextKeys != state.Id && Stalled(facts) > KeysLimit))
        {
            return Begin(facts, store);
        }

        _followed = state.Id;
        if (facts.NextKeys != state.Id)
        {
            return new Wait("this server has not received the new keys", Again, null);
        }

        return Spread(facts, state, KeyStep.Trust) ?? Spread(facts, state, KeyStep.Use) ?? AwaitUsers(facts, state)
            ?? Spread(facts, state, KeyStep.Retire) ?? (state.DueRevision > 0 ? Once(new RevokeInvitations(state.Id)) : null)
            ?? End(store, state, facts.Authorities[0]);
    }

    private static long RevisionOf(MemberAnswer store, string note) => store.Notes.GetValueOrDefault(note)?.Revision ?? 0;

    private static WriteNotes Save(MemberAnswer store, RotationState state) =>
        new WriteNotes(store.Url, (Notes.Rotation, state.ToString())).IfUnchanged(store, Notes.Rotation);

    private static NodeFacts[] WorkersBehind(Facts facts, RotationState state, KeyStep step) =>
        [.. facts.Api!.Nodes.Where(
            n => n.IsMachine && facts.Quorum!.Members.All(m => m.Name != n.Name) && !state.HasTaken(n.KeyStep, step))];

    /// <summary>Deletes the rotation's notes. A removal since the keys were made stays due, because that server may know them.</summary>
    private static WriteNotes End(MemberAnswer store, RotationState state, string authority)
    {
        string? removed = RevisionOf(store, Notes.RotationDue) == state.DueRevision ? null : store.Note(Notes.RotationDue);
        IEnumerable<string> notes = store.NotesUnder(Notes.Rotation).Select(static n => Notes.Rotation + n.Name);
        return new WriteNotes(store.Url,
            [.. notes.Select(name => (name, name == Notes.RotationDue ? removed : null)), (Notes.Authority, authority)])
        {
            Says = removed is null ? ""
                : $"{removed} was removed during this rotation and may know its keys, so they are rotated once more",
        }.IfUnchanged(store, Notes.Rotation, Notes.RotationDue);
    }

    private Step Begin(Facts facts, MemberAnswer store)
    {
        if (_draft is { } draft)
        {
            return Save(store, draft.State);
        }

        long due = RevisionOf(store, Notes.RotationDue);
        _draft = (new RotationState(facts.Random, new Dictionary<string, KeyStep>(), null, KeyStep.None, due),
            RevisionOf(store, Notes.Rotation));
        return new MakeKeys(facts.Random, WithPhrase: due > 0); // a removed server knew the recovery phrase too
    }

    /// <summary>Takes a step to each server, the etcd leader last so that leadership changes only once, and then to the workers.</summary>
    private Step? Spread(Facts facts, RotationState state, KeyStep step)
    {
        MemberAnswer store = facts.Quorum!; // the servers are healthy
        IReadOnlyList<ServerFacts> servers = ServerReport.Of(facts).Servers;
        string[] behind = [.. servers.OrderBy(static s => s.Leads).Select(static s => s.Name)
            .Where(name => !state.HasTaken(store.Note(Notes.StepDone + name), step))];
        if (behind.FirstOrDefault(name => state.Steps.GetValueOrDefault(name) >= step) is { } busy)
        {
            return new Wait($"{busy} has not completed its step of the key rotation", $"see kapell status there; then {Again}", RetryLimit);
        }

        if (behind.Length > 0)
        {
            return Save(store, state with { Steps = new Dictionary<string, KeyStep>(state.Steps) { [behind[0]] = step } });
        }

        if (state.Told < step)
        {
            return Once(new PublishKeys(state.Mark(step))) ?? Save(store, state with { Told = step }) with
            {
                Says = $"{string.Join(", ", servers.Select(static s => s.Name))}: " + step switch
                {
                    KeyStep.Trust => "the new keys are accepted",
                    KeyStep.Use when state.DueRevision > 0 => "the new keys are in use, and new backups have a new recovery phrase. Keep "
                        + "the former one for earlier backups\n  next: kapell backup phrase",
                    KeyStep.Use => "the new keys are in use",
                    _ => "the former keys are refused",
                },
            };
        }

        string[] workers = [.. WorkersBehind(facts, state, step).Where(static n => n.IsReady).Select(static n => n.Name)];

        // A worker that was removed and has just joined again gets its next certificate only after five minutes.
        return state.Told > step || workers.Length == 0 ? null
            : new Wait($"{string.Join(", ", workers)} did not complete a step of the key rotation",
                $"see kapell status there; then {Again}", RetryLimit * 2);
    }

    /// <summary>Encrypts the Secrets anew, and pauses the rotation while pods or nodes may still use the former keys.</summary>
    private Step? AwaitUsers(Facts facts, RotationState state)
    {
        if (state.UsedSince is not { } since)
        {
            // Start times of pods are whole seconds. A pod that starts after this command must not seem older than the keys.
            DateTimeOffset next = DateTimeOffset.FromUnixTimeSeconds(facts.Now.ToUnixTimeSeconds() + 1);
            return Once(new RenewSecrets(state.Id)) ?? Save(facts.Quorum!, state with { UsedSince = next });
        }

        if (facts.Now < since && facts.Now >= since.AddSeconds(-1))
        {
            return new Wait("the second in which the keys came into use has not ended", Again, RetryLimit);
        }

        if (mustFinish || state.Steps.Values.Contains(KeyStep.Retire))
        {
            return null;
        }

        if (Once(new FindOlderPods(since)) is { } find)
        {
            return find;
        }

        string[] reasons =
        [
            .. facts.OlderPods.Select(static workload => workload.Split(' ')).Select(static words =>
                words[1].StartsWith("pod/", StringComparison.Ordinal)
                    ? $"{words[1]} in {words[0]}, which may have read them only at its start"
                    : $"kubectl -n {words[0]} rollout restart {words[1]}"),
            .. WorkersBehind(facts, state, KeyStep.Use)
                .Select(static n => $"node {n.Name}, which is not Ready: start it, or kapell remove {n.Name}"),
        ];
        return reasons.Length == 0 ? null : new Done
        {
            Says = string.Join("\n  ",
                ["all servers and nodes use the new keys. The former ones are still accepted, because of:", .. reasons,
                .. state.DueRevision > 0 ? (string[])["Until then, the keys on a removed server's disk are an administrator's."] : [],
                "next: start these again, then run kapell certificates rotate-authority; --finish retires the former keys in any case"]),
        };
    }
}
