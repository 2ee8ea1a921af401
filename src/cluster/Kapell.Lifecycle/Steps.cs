namespace Kapell.Lifecycle;

/// <summary>The next action of an <see cref="Operation"/>. A crash may precede or follow any step, and each may be repeated.</summary>
internal abstract record Step
{
    /// <summary>Printed after the step has succeeded.</summary>
    public string Says { get; init; } = "";
}

/// <summary>The operation has nothing more to do.</summary>
internal sealed record Done : Step;

internal sealed record Say : Step;

/// <summary>The operation cannot go on yet. It is refused after <paramref name="Limit"/> without progress; null: never.</summary>
internal sealed record Wait(string Why, string Next, TimeSpan? Limit) : Step;

internal sealed record Refuse(string Why, string Next) : Step
{
    /// <summary>True if the local pods must stop, because the node was removed or runs on another machine.</summary>
    public bool StopsPods { get; init; }
}

/// <summary>A step on this machine alone, which changes no other member's answer. Its failure ends the operation.</summary>
internal abstract record LocalStep : Step;

internal sealed record SaveRecord(MachineRecord Record) : LocalStep;

/// <summary>Renames one of <see cref="Facts.Folders"/> durably.</summary>
internal sealed record RenameStore(string From, string To) : LocalStep;

/// <summary>Deletes <see cref="MachineRecord.DamagedStore"/>. No other step deletes a store.</summary>
internal sealed record DeleteDamagedStore(string Folder) : LocalStep;

/// <summary>Generates <see cref="Facts.NextKeys"/>.</summary>
internal sealed record MakeKeys(string Id, bool WithPhrase) : LocalStep;

/// <summary>
/// Decrypts the answer to <see cref="AskForKeys"/> into <see cref="Facts.NextKeys"/>. A box for an earlier key is ignored.
/// </summary>
internal sealed record TakeKeys(string Id, string Box) : LocalStep;

internal sealed record ForgetKeys : LocalStep;

/// <summary>A step that only the command or host that runs the operation can perform. Its failure ends the operation.</summary>
internal abstract record HostStep : Step;

/// <summary>Starts this server's member, and its API server if <see cref="StopMember"/> has stopped that.</summary>
internal sealed record StartMember : HostStep;

internal sealed record StopMember : HostStep;

/// <summary>Throws the reason why the member has exited.</summary>
internal sealed record ReportMemberFailure : HostStep;

/// <summary>Applies a step to this server's key files, and restarts the components that cache them.</summary>
internal sealed record ApplyKeys(string Id, KeyStep KeyStep) : HostStep;

/// <summary>Trusts only the keys that this server signs with, and restarts the components that cache them.</summary>
internal sealed record RetireKeys : HostStep;

/// <summary>Stops the process that runs on the data folder, and takes the folder's lock.</summary>
internal sealed record StopServer : HostStep;

/// <summary>Reads <see cref="Facts.Content"/> from this server's store, which it does not change.</summary>
internal sealed record InspectStore : HostStep;

/// <summary>Writes <see cref="Facts.NextStoreFolder"/> anew, from this server's store or from a backup.</summary>
internal sealed record BuildStore : HostStep;

/// <summary>Gives a restored folder new CAs, a new token key and a new recovery phrase, and takes away the original's addresses.</summary>
internal sealed record ReplaceIdentity : HostStep;

/// <summary>Downloads a program unless this machine has it.</summary>
internal sealed record FetchProgram(string Digest) : HostStep;

/// <summary>Replaces this process with a program on trial. The installed program stays, so every later start runs that again.</summary>
internal sealed record TryProgram(string Digest, string OrderId) : HostStep;

/// <summary>Makes the running program the installed one.</summary>
internal sealed record InstallProgram : HostStep;

/// <summary>A write to the store, through the member at <paramref name="Via"/>. It is decided anew after a failure.</summary>
internal abstract record StoreStep(string Via) : Step;

/// <summary>Writes notes in one transaction. A null text deletes the note.</summary>
internal sealed record WriteNotes(string Via, params IReadOnlyList<(string Name, string? Text)> Values) : StoreStep(Via)
{
    /// <summary>The write fails unless these notes still have these revisions; 0 for a note that is missing.</summary>
    public IReadOnlyList<(string Name, long Revision)> Unchanged { get; init; } = [];

    /// <summary>Makes the write a compare-and-swap on notes as they were seen.</summary>
    public WriteNotes IfUnchanged(MemberAnswer seen, params string[] names) =>
        this with { Unchanged = [.. names.Select(name => (name, seen.Notes.GetValueOrDefault(name)?.Revision ?? 0))] };
}

/// <param name="Replaces">A voter that is down, in spite of which the store admits the learner; 0 for none.</param>
internal sealed record AddLearner(string Via, string PeerUrl, ulong Replaces) : StoreStep(Via);

internal sealed record MoveMember(string Via, ulong Id, string PeerUrl) : StoreStep(Via);

internal sealed record PromoteMember(string Via, ulong Id) : StoreStep(Via);

internal sealed record RemoveMember(string Via, ulong Id) : StoreStep(Via);

/// <summary>Writes this server's <see cref="Notes.KeysAsked"/>.</summary>
internal sealed record AskForKeys(string Via, string Id) : StoreStep(Via);

/// <summary>Writes another server's <see cref="Notes.KeysGiven"/>.</summary>
internal sealed record GiveKeys(string Via, string Id, string Server, string PublicKey) : StoreStep(Via);

/// <summary>A request to this machine's API server, as the administrator on a server. It is decided anew after a failure.</summary>
internal abstract record ApiStep : Step;

/// <summary>Cordons a node and evicts its pods.</summary>
internal sealed record DrainNode(string Name, TimeSpan Limit) : ApiStep;

/// <summary>Makes the API servers refuse the certificates that a node has now, and deletes its Node object.</summary>
internal sealed record RevokeNode(string Name) : ApiStep;

/// <summary>Publishes this server's CAs and a step, as <c>ID STEP</c>, to the workers.</summary>
internal sealed record PublishKeys(string Mark) : ApiStep;

/// <summary>Rewrites every Secret, so that the new key encrypts it.</summary>
internal sealed record RenewSecrets(string Id) : ApiStep;

/// <summary>Deletes all bootstrap tokens, which a removed server has read or made. One for a server would hand out the new keys.</summary>
internal sealed record RevokeInvitations(string Id) : ApiStep;

/// <summary>Reads <see cref="Facts.OlderPods"/>: those that started before a time, and may have cached an old CA or token.</summary>
internal sealed record FindOlderPods(DateTimeOffset Since) : ApiStep;

/// <summary>Sets <see cref="ApiFacts.UpgradeOrder"/>; null ends the upgrade.</summary>
internal sealed record OrderUpgrade(UpgradeOrder? Order) : ApiStep;

/// <summary>Sets <see cref="NodeFacts.Program"/>; null clears it.</summary>
internal sealed record ReportProgram(string Node, string? Text) : ApiStep;
