using Kapell.Etcd.Replica.Machine;

namespace Kapell.Sim.World;

/// <summary>The settings of a simulation run; everything else is derived from the seed.</summary>
internal sealed record SimOptions
{
    public int Members { get; init; } = 3;

    /// <summary>The size of a log segment; small, so that segments roll over often.</summary>
    public int SegmentBytes { get; init; } = 16384;

    public ulong CheckpointEntries { get; init; } = 60;

    /// <summary>
    /// The number of newest applied entries that stay unpacked in memory; small, so that lagging followers are sent packed entries.
    /// </summary>
    public int LooseEntriesMin { get; init; } = 4;

    public LogRetention Retention { get; init; } = Keep(20);

    /// <summary>True if members apply their log while they read it, and free their store before they load a snapshot.</summary>
    public bool IsShortOfMemory { get; init; }

    /// <summary>True if the stores keep nearly all values in small files.</summary>
    public bool HasValueFiles { get; init; }

    /// <summary>True if bits flip in the members' files. The checks then read no old value, and damage is no failure.</summary>
    public bool FlipsBits { get; init; }

    /// <summary>The extra time that the transfer of a snapshot takes.</summary>
    public int SnapshotMilliseconds { get; init; }

    public bool PreVote { get; init; } = true;

    /// <summary>How long a learner must keep up before it is promoted automatically; 0: never.</summary>
    public int PromoteAfterMilliseconds { get; init; }

    /// <summary>The number of voters that the leader maintains automatically; 0: voters change only on request.</summary>
    public int KeepVoters { get; init; }

    /// <summary>With <see cref="KeepVoters"/>: how long a learner must keep up before it may vote.</summary>
    public int VoterSteadyMilliseconds { get; init; } = 500;

    /// <summary>True if members occasionally get new addresses.</summary>
    public bool Moves { get; init; }

    /// <summary>True if members write start marks to their disks, so that older copies of a disk are detected.</summary>
    public bool MarksStarts { get; init; }

    /// <summary>The maximum drift of a member's clock, in parts per million.</summary>
    public int ClockDriftMillionths { get; init; }

    /// <summary>Receives a line for each event, for debugging a failure.</summary>
    public Action<string>? Trace { get; init; }

    public Breakage Breakage { get; init; } = Breakage.None;

    public static LogRetention Keep(int entries) => new() { Entries = entries, BytesForLagging = 0 };
}
