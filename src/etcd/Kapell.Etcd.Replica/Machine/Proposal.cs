using Kapell.Raft;

namespace Kapell.Etcd.Replica.Machine;

/// <summary>A pending command or membership change, and the outcome that its caller awaits.</summary>
public sealed class Proposal(ulong id, byte[] data, IOutcome<ApplyOutcome> outcome)
{
    private long _firstSeen;

    /// <summary>The request ID, by which the applied entry is matched with this proposal.</summary>
    public ulong Id { get; } = id;

    /// <summary>The encoded data of the log entry.</summary>
    public byte[] Data { get; } = data;

    /// <summary>
    /// The command that <see cref="Data"/> encodes, which saves decoding it again; null if unknown. Its request must not be modified.
    /// </summary>
    public Command? Command { get; init; }

    /// <summary>The membership change; null for a command.</summary>
    public ConfChange? Change { get; init; }

    /// <summary>Receives the result when the entry is applied, refused or timed out.</summary>
    public IOutcome<ApplyOutcome> Outcome { get; } = outcome;

    /// <summary>Cancelled when the client no longer waits for the result.</summary>
    public CancellationToken Client { get; init; }

    /// <summary>The term in which Raft accepted the proposal.</summary>
    internal Term Term { get; set; }

    /// <summary>The milliseconds since the first call of this method, for the timeout.</summary>
    public long Age(long now)
    {
        _firstSeen = _firstSeen == 0 ? now : _firstSeen;
        return now - _firstSeen;
    }
}
