namespace Kapell.Lifecycle;

/// <summary>
/// A server's side of a <see cref="KeyRotation"/>: fetches the new keys, passes them to servers that lack them, and performs each step. It
/// waits while the rotation moves, so that the host looks often, and is done otherwise.
/// </summary>
internal sealed class KeyFollower : Operation
{
    private static readonly Wait UnderWay = new("a key rotation is under way", Again, null);

    /// <summary>Retires the keys that a server still trusts because it has missed the end of a rotation, as a stale disk has.</summary>
    public static RetireKeys? CatchUp(Facts facts) => facts is { Quorum: { } store, Authorities: [var signing, _, ..] }
        && store.Note(Notes.Rotation) is null && store.Note(Notes.Authority) == signing ? new RetireKeys() : null;

    protected override Step Decide(Facts facts)
    {
        if (facts.Quorum is not { } store)
        {
            return new Done();
        }

        if (RotationState.Of(store) is not { } state)
        {
            // Keys that were never applied stay: the command that has made them may be about to begin its rotation.
            return CatchUp(facts) ?? (facts.TrustsNextKeys ? new ForgetKeys() : (Step)new Done());
        }

        string asked = Notes.KeysAsked + facts.Name, given = Notes.KeysGiven + facts.Name, done = Notes.StepDone + facts.Name;
        if (state.ValueOf(store.Note(given)) is { } box)
        {
            return (facts.NextKeys == state.Id ? null : Once(new TakeKeys(state.Id, box)))
                ?? new WriteNotes(store.Url, (asked, null), (given, null));
        }

        if (facts.NextKeys != state.Id)
        {
            return state.ValueOf(store.Note(asked)) is null ? new AskForKeys(store.Url, state.Id) : UnderWay;
        }

        if ((state.HasTaken(store.Note(done), KeyStep.Trust) && !facts.TrustsNextKeys)
            || (state.HasTaken(store.Note(done), KeyStep.Use) && !facts.UsesNextKeys))
        {
            return new WriteNotes(store.Url, (done, null)); // the note is about an earlier disk, or the backup has older keys
        }

        // After a recovery the order may be older than the members. A step is safe only once all of them have taken the one before.
        string[] members =
            [.. store.Members.Select(static m => m.Name).Where(name => name.Length > 0 && store.Note(Notes.Removed + name) is null)];
        KeyStep wanted = state.Steps.GetValueOrDefault(facts.Name);
        while (wanted > KeyStep.Trust && !members.All(name => state.HasTaken(store.Note(Notes.StepDone + name), wanted - 1)))
        {
            wanted--;
        }

        if (wanted != KeyStep.None && !state.HasTaken(store.Note(done), wanted))
        {
            return Once(new ApplyKeys(state.Id, wanted)) ?? new WriteNotes(store.Url, (done, state.Mark(wanted)))
            {
                Says = $"key rotation {state.Id}: this server has completed step {wanted}",
            };
        }

        // Only members get the keys: a removed server can still write to etcd until the rotation completes.
        foreach (string other in members)
        {
            if (state.ValueOf(store.Note(Notes.KeysAsked + other)) is { } key && state.ValueOf(store.Note(Notes.KeysGiven + other)) is null)
            {
                return new GiveKeys(store.Url, state.Id, other, key);
            }
        }

        bool awaitsPods = state.UsedSince is not null && !state.Steps.Values.Contains(KeyStep.Retire);
        return awaitsPods ? new Done() : UnderWay;
    }
}
