using System.Text.Json.Serialization;

namespace Kapell.Lifecycle;

/// <summary>A machine's place in its cluster: all that it must know after a crash, and while no other machine answers.</summary>
internal sealed record MachineRecord
{
    [JsonRequired]
    public ClusterEpoch Epoch { get; init; } = ClusterEpoch.First;

    /// <summary>The etcd cluster id of the store on this disk; 0 until its member has answered.</summary>
    public ulong Store { get; init; }

    /// <summary>The id of this server's member; 0 until it has answered.</summary>
    public ulong Member { get; init; }

    /// <summary>All servers as last seen, this one included.</summary>
    [JsonRequired]
    public IReadOnlyList<KnownServer> Servers { get; init; } = [];

    /// <summary>The servers from before a recovery or restore on this machine that have not come back.</summary>
    [JsonRequired]
    public IReadOnlyList<KnownServer> Former { get; init; } = [];

    /// <summary>The other members for <c>--initial-cluster</c>; null on the server that began the store.</summary>
    public string? Seed { get; init; }

    /// <summary>
    /// The lines for <see cref="Notes.Replaces"/> on the server that recovered (not empty) or restored (empty) the store.
    /// </summary>
    public string? Replaces { get; init; }

    /// <summary>The <see cref="StartMarks"/> of this disk, the latest first.</summary>
    [JsonRequired]
    public IReadOnlyList<string> Marks { get; init; } = [];

    /// <summary>A stored start mark counts only if its revision is above this one. 0: none counts, as after a restore.</summary>
    public long MarksAfter { get; init; }

    /// <summary>True once the member on this disk has caught up with its store.</summary>
    public bool HasRun { get; init; }

    /// <summary>The operation under way, which the next start finishes or refuses to run over.</summary>
    public PendingWork? Pending { get; init; }

    /// <summary>The folder that holds the last store that was replaced for its damage; null if none was.</summary>
    public string? DamagedStore { get; init; }

    /// <summary>The id of the last upgrade whose program this machine has tried to start.</summary>
    [JsonRequired]
    public string TriedUpgrade { get; init; } = "";

    /// <summary>True if this server has, or once had, other servers.</summary>
    public bool HasPeers() => Servers.Count > 1 || Former.Count > 1 || Seed is not null;

    /// <summary>True if no other server has this store, whatever servers the cluster once had.</summary>
    public bool IsOnlyMember() => Servers.Count <= 1 && (Seed is null || HasRun);
}

/// <param name="Url">The client URL of the server's etcd member.</param>
internal sealed record KnownServer(string Url, string Name)
{
    /// <summary>Reads the format of <c>conf/store-members</c> and of backups: one URL and name on each line.</summary>
    public static IReadOnlyList<KnownServer> Parse(string? lines) =>
    [
        .. (lines ?? "").Split('\n', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries)
            .Select(static line => line.Split(' ')).Select(static words => new KnownServer(words[0], words.ElementAtOrDefault(1) ?? "")),
    ];

    public static string Format(IEnumerable<KnownServer> servers) => string.Concat(servers.Select(static s => $"{s.Url} {s.Name}\n"));
}

/// <param name="Store">For <see cref="PendingKind.Join"/>: the store to join; 0 for the one that invited this server.</param>
/// <param name="Aside">The former store's new name. A <see cref="PendingKind.Join"/> may leave it empty, for a dated one.</param>
internal sealed record PendingWork(PendingKind Kind, ulong Store = 0, string Aside = "");

internal enum PendingKind
{
    /// <summary>The server must become a new member. A store on its disk is outdated, and must not run again.</summary>
    Join,

    /// <summary>The server is a new member. Its former store must be renamed.</summary>
    SetAside,

    /// <summary>A backup is being unpacked, so the keys and settings in the data folder are incomplete.</summary>
    Restore,

    /// <summary>A recovered or restored store is complete, and must take the place of the former one.</summary>
    Swap,
}
