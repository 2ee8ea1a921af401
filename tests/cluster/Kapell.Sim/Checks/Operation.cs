namespace Kapell.Sim.Checks;

internal enum OperationKind
{
    Put,
    Delete,

    /// <summary>Compare-and-swap: put if the key has the expected value (null: does not exist), otherwise get.</summary>
    Replace,
    Get,

    /// <summary>A transaction that puts two keys.</summary>
    PutTwo,
    Grant,
    Revoke,
    PutWithLease,
    Compact,
    Change,

    /// <summary>A change of users or roles.</summary>
    Users,

    /// <summary>A put that succeeds only while the client holds a lock.</summary>
    Guarded,
}

internal enum OperationState
{
    Pending,
    Done,

    /// <summary>The operation has not taken effect and never will.</summary>
    Refused,

    /// <summary>The operation may have taken effect, or may do so later.</summary>
    Unknown,
}

/// <summary>
/// One client request and its response, with the time of each: event numbers in the simulator, clock ticks with real processes.
/// </summary>
internal sealed partial class Operation(int number, OperationKind kind, int member, string key)
{
    public int Number { get; } = number;

    public OperationKind Kind { get; } = kind;

    public int Member { get; } = member;

    public string Key { get; } = key;

    public string? OtherKey { get; init; }

    public string? Value { get; init; }

    public string? Expected { get; init; }

    public long Lease { get; init; }

    public ulong Begun { get; set; }

    public ulong Ended { get; set; } = ulong.MaxValue;

    public OperationState State { get; private set; }

    /// <summary>The error message of a refused or unanswered operation.</summary>
    public string? Error { get; private set; }

    /// <summary>The revision in the response header.</summary>
    public long Revision { get; set; }

    /// <summary>The value read by a get, or by the failure branch of a compare-and-swap.</summary>
    public string? Found { get; set; }

    public long FoundRevision { get; set; }

    public bool Succeeded { get; set; }

    public bool IsWrite => Kind is not OperationKind.Get;

    public void Mark(OperationState state, string? error) => (State, Error) = (state, error);

    public override string ToString() =>
        $"#{Number} {Kind} {Key}{(OtherKey is null ? "" : "," + OtherKey)} {Expected}>{Value} at {Member}: {State} {Error} revision "
            + $"{Revision} found {Found} [{Begun}..{(Ended == ulong.MaxValue ? "" : Ended)}]";
}
