using Kapell.Etcd.Protocol;
using Kapell.Mvcc;
using Kapell.Raft;

namespace Kapell.Sim.World;

/// <summary>
/// Deliberately injected bugs, with which a scenario proves that it would detect them. Each wraps a part of the product; none exists in the
/// product itself.
/// </summary>
internal sealed record Breakage
{
    public static Breakage None { get; } = new();

    /// <summary>The disk acknowledges flushes without performing them.</summary>
    public bool DiskAcknowledgesBeforeSync { get; init; }

    /// <summary>A failed write-back is answered with a flush, and not reported.</summary>
    public bool FlushesAfterFailedWriteBack { get; init; }

    /// <summary>A leader has only the entries in its memory for a follower that has installed a snapshot.</summary>
    public bool DropsEntriesDuringSnapshot { get; init; }

    /// <summary>Replaces an entry before a member applies it.</summary>
    public Func<int, Entry, Entry>? Applies { get; init; }

    /// <summary>A restart applies the checkpoint's last entry again, as if data and applied index were not saved atomically.</summary>
    public bool AppliesAgainAfterRestart { get; init; }

    public Func<RaftConfig, RaftConfig>? Raft { get; init; }

    /// <summary>Replaces a message before a member receives it.</summary>
    public Func<Message, Message>? Takes { get; init; }

    /// <summary>Wraps the target through which a watch receives changes.</summary>
    public Func<IWatchTarget, IWatchTarget>? Watch { get; init; }

    /// <summary>Linearizable reads are answered from local state, without ReadIndex.</summary>
    public bool ReadsWithoutBarrier { get; init; }

    /// <summary>A member that believes it is the leader renews leases without a recent proof of leadership.</summary>
    public bool RenewsWithoutProof { get; init; }

    /// <summary>The percentage by which a leader's lease clock runs fast.</summary>
    public long LeaseClockPercent { get; init; }

    /// <summary>Replaces a watch response before the client sees it.</summary>
    public Func<WatchResponse, WatchResponse>? WatchAnswers { get; init; }

    /// <summary>Replaces the start revision that a watch requests.</summary>
    public Func<long, long>? WatchStarts { get; init; }

    /// <summary>Read request IDs restart at one after each process restart.</summary>
    public bool ReadsCountFromOne { get; init; }

    /// <summary>A learner is promoted as soon as it has caught up once, without having to keep up.</summary>
    public bool PromotesAtOnce { get; init; }

    /// <summary>Clients enter the critical section without checking who holds the lock.</summary>
    public bool LocksForAnybody { get; init; }

    /// <summary>The member in whose memory one bit of a value flips; 0 for none.</summary>
    public int FlipsABitOf { get; init; }

    /// <summary>A member starts on any disk, even an older copy of its own.</summary>
    public bool TrustsOlderCopies { get; init; }

    /// <summary>Members never query the network for their peers' new addresses.</summary>
    public bool NeverAsksForAddresses { get; init; }

    /// <summary>Two checkpoints that arrive in quick succession are both installed, regardless of Raft's decision.</summary>
    public bool InstallsTwice { get; init; }
}
