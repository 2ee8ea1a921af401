using Kapell.Lifecycle;

namespace Kapell.Sim.Life;

/// <summary>A backup: a store's content, with the keys and the record of the server that made it.</summary>
internal sealed record Backup(ModelStore Store, StoreState State, DataFolder Keys, MachineRecord Record);

/// <summary>A command that the operator has typed on a machine.</summary>
internal sealed class Command(LifeWorld world, Machine machine, Operation operation) : SimRunner(world, machine)
{
    private readonly IReadOnlyList<LocalClaim> _claimsAtStart = machine.Api?.State.Claims ?? [];
    private Operation _operation = operation;

    /// <summary><see cref="Done"/> or <see cref="Refuse"/> once the command has ended.</summary>
    public Step? Result { get; private set; }

    /// <summary>The names after <c>--lost</c>, the machine of <c>remove</c>, or the program of <c>upgrade</c>, as typed.</summary>
    public IReadOnlyList<string> Typed { get; init; } = [];

    public Backup? Backup { get; init; }

    /// <summary>True for <c>restore --copy</c>.</summary>
    public bool IsCopy { get; init; }

    /// <summary>True once the command holds the data folder's lock, so that no server starts.</summary>
    public bool HoldsLock { get; private set; } = operation is Joining or Restoration;

    protected override DataFolder Keys => Backup?.Keys ?? base.Keys;

    public void Tick()
    {
        if (Advance(_operation, retries: true) is not ((Done or Refuse) and var result))
        {
            return;
        }

        if (result is Done)
        {
            World.Checks.Succeeded(Machine, _operation, Typed);
        }

        if (result is Done && _operation is Removal { IsRotationDue: true })
        {
            _operation = new KeyRotation(mustFinish: false);
            return;
        }

        (Result, Machine.Command) = (result, null);
        if (result is Done && _operation is Recovery or Joining)
        {
            World.Up(Machine);
        }
    }

    protected override void Decided(Step step)
    {
        if (step is DrainNode drain && _operation is Removal { AbandonsVolumes: false }
            && Machine.Api?.State.Claims.Intersect(_claimsAtStart).Any(c => c.Node == drain.Name) == true)
        {
            throw World.Fail($"the removal of {drain.Name} strands its volumes without a person's word");
        }

        if (step is SaveRecord { Record.Pending.Kind: PendingKind.Swap } && !IsCopy)
        {
            World.Checks.BeginningEpoch(Machine, Backup, Typed);
        }
        else if (step is RevokeNode or WriteNotes && _operation is Removal)
        {
            World.Checks.Removing(Machine, Typed[0]);
        }
    }

    protected override void PerformHostStep(HostStep step)
    {
        DataFolder data = Machine.Data;
        if (step is StopServer)
        {
            Machine.StopServer();
            HoldsLock = true;
            return;
        }

        if (step is ReplaceIdentity)
        {
            string key = $"copy{World.NextId()}";
            data.TakeKeys(key, [key]);
            data.Flags = CopySettings.Of(data.Flags);
            return;
        }

        if (Backup is not null)
        {
            data.Flags = Backup.Keys.Flags;
            data.TakeKeys(Backup.Keys.Signing, Backup.Keys.Trusted);
            data.Stores[Facts.NextStoreFolder] = World.Found(Machine, Backup.State);
            return;
        }

        // The server may have set its store aside since the step was decided.
        StoreFolder? own = data.Stores.GetValueOrDefault(Facts.StoreFolder);
        Content = own is not null && AnswerOf(Machine, own, new KnownServer("", Machine.Name)) is { } answer ? new(answer, World.Now)
            : null;
        if (step is BuildStore)
        {
            data.Stores[Facts.NextStoreFolder] = World.Found(Machine, own!.State, own.Store);
        }
    }
}
