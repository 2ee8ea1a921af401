namespace Kapell.Lifecycle;

/// <summary>All that a machine has observed when an <see cref="Operation"/> chooses its next step.</summary>
internal sealed record Facts
{
    /// <summary>The folder of the store in the data folder, and that of a store being recovered or restored.</summary>
    public const string StoreFolder = "etcd", NextStoreFolder = "etcd.new";

    /// <summary>The folder with the member's files, which is set aside where <see cref="StoreFolder"/> cannot be.</summary>
    public const string MemberFolder = StoreFolder + "/member";

    /// <summary>This machine's node name.</summary>
    public required string Name { get; init; }

    public required string DataDir { get; init; }

    /// <summary>The URL at which this server's member listens for its peers.</summary>
    public string PeerUrl { get; init; } = "";

    public MachineRecord Record { get; init; } = new();

    /// <summary>The folders that hold a store, present or former, relative to the data folder.</summary>
    public IReadOnlyList<string> Folders { get; init; } = [];

    /// <summary>True if a stopped member's folder exists without its files, as the mount point of an absent disk does.</summary>
    public bool IsStoreEmpty { get; init; }

    /// <summary>True if a recovery has cut a stopped store's log, and has not yet replaced that store.</summary>
    public bool IsLogCut { get; init; }

    public StorePlace StorePlace { get; init; }

    /// <summary>True if the member is damaged, and the data folder has a backup.</summary>
    public bool CanRestoreDamaged { get; init; }

    public MemberState Member { get; init; }

    public Survey Survey { get; init; } = Survey.None;

    /// <summary>Null if the operation did not ask for it, or this server's API server does not answer.</summary>
    public ApiFacts? Api { get; init; }

    /// <summary>A digest of each CA that this server trusts. The first one signs.</summary>
    public IReadOnlyList<string> Authorities { get; init; } = [];

    /// <summary>The id of the rotation whose new keys this server has; null without any.</summary>
    public string? NextKeys { get; init; }

    /// <summary>True if this server has applied a step with <see cref="NextKeys"/>.</summary>
    public bool TrustsNextKeys { get; init; }

    /// <summary>True if this server signs with <see cref="NextKeys"/>.</summary>
    public bool UsesNextKeys { get; init; }

    /// <summary>The result of <see cref="FindOlderPods"/>: workloads as <c>NAMESPACE KIND/NAME</c>.</summary>
    public IReadOnlyList<string> OlderPods { get; init; } = [];

    /// <summary>The result of <see cref="InspectStore"/> and <see cref="BuildStore"/>; null if the member did not answer.</summary>
    public StoreContent? Content { get; init; }

    /// <summary>A monotonic clock, for deadlines.</summary>
    public TimeSpan Clock { get; init; }

    public DateTimeOffset Now { get; init; }

    /// <summary>Eight random hexadecimal digits, new with each observation.</summary>
    public string Random { get; init; } = "";

    public bool HasStore => Folders.Contains(StoreFolder);

    /// <summary>A member of this server's store with a quorum, this server's own if possible.</summary>
    public MemberAnswer? Quorum => Survey.All.FirstOrDefault(a => a.HasQuorum && IsOurs(a));

    /// <summary>
    /// A member of a store that replaces this server's by a person's word: its recovery listed this server. An epoch that an older program
    /// began may as well be a restore, so it counts only while this side has no quorum.
    /// </summary>
    public MemberAnswer? Successor => Survey.Others.Where(a => !IsOurs(a) && (Quorum is null || a.HasQuorum))
        .Where(a => a.Note(Notes.Replaces) is null ? Quorum is null && a.Epoch.Number > Record.Epoch.Number
            : a.ServersOfReplaced(Record.Store)?.Contains(Name) == true)
        .MaxBy(static a => a.Epoch.Number);

    /// <summary>True for a member of the store that is on this server's disk.</summary>
    public bool IsOurs(MemberAnswer answer) => (Survey.Own?.Store ?? Record.Store) is > 0 and var store ? answer.Store == store
        : answer.Epoch == Record.Epoch;

    public string PathOf(string folder) => Path.Combine(DataDir, folder);
}

/// <summary>The kind of <see cref="Facts.StoreFolder"/>. A link and a mount point put the store on a disk of its own.</summary>
internal enum StorePlace { Folder, Link, MountPoint }

internal enum MemberState
{
    Stopped,
    Running,

    /// <summary>The member has exited, because its log lacks or contradicts entries that its store has committed.</summary>
    Outdated,

    /// <summary>The member has exited, because its files are damaged or its content differs from the majority's.</summary>
    Damaged,

    /// <summary>The member has exited for another reason.</summary>
    Failed,
}

/// <param name="LastWrite">The time of the store's last write, to two seconds; null if unknown.</param>
internal sealed record StoreContent(MemberAnswer Answer, DateTimeOffset? LastWrite);

/// <summary>The nodes, removals and upgrade order, as read from the local API server.</summary>
/// <param name="Revoked">The time of each removal, by the machine's name.</param>
/// <param name="UpgradeOrder">See <see cref="Lifecycle.UpgradeOrder"/>; empty without one.</param>
/// <param name="Unready">The servers whose API server fails <c>/readyz</c>.</param>
internal sealed record ApiFacts(
    IReadOnlyList<NodeFacts> Nodes, IReadOnlyDictionary<string, DateTimeOffset> Revoked, string UpgradeOrder,
    IReadOnlyList<string> Unready)
{
    /// <summary>The claims on the nodes' own disks; see <see cref="Operation.NeedsClaims"/>.</summary>
    public IReadOnlyList<LocalClaim> Claims { get; init; } = [];

    /// <summary>How far a node's clock is ahead of this machine's, if they differ; see <see cref="Operation.NeedsClocks"/>.</summary>
    public IReadOnlyDictionary<string, TimeSpan> Skew { get; init; } = new Dictionary<string, TimeSpan>();

    /// <summary>During an upgrade, the <see cref="NodeFacts.Program"/> of a server with <c>--no-node</c>, by its name.</summary>
    public IReadOnlyDictionary<string, string> ProgramsWithoutNode { get; init; } = new Dictionary<string, string>();
}

/// <summary>A claim whose data lies on the disk of one node.</summary>
/// <param name="Name">The claim as <c>NAMESPACE/NAME</c>.</param>
/// <param name="Node">Empty if that is unknown, because the claim's PersistentVolume was deleted.</param>
/// <param name="IsProvisioned">True if the local-path provisioner has made the volume.</param>
internal sealed record LocalClaim(string Name, string Volume, string Node, bool IsProvisioned)
{
    public bool MayBeOn(string node) => Node == node || Node.Length == 0;

    public override string ToString() => $"the claim {Name} on {Node}";
}

/// <param name="IsMachine">False for a node that Kapell does not run, such as a simulated one.</param>
/// <param name="KeyStep">A worker's last step of a key rotation, as <c>ID STEP</c>.</param>
/// <param name="Program">The machine's answer to an upgrade: the digest of its running program, or <c>ID failed: REASON</c>.</param>
internal sealed record NodeFacts(string Name, bool IsReady, bool IsMachine, string KeyStep, string Program);
