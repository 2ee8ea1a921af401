using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.DataDirectory;
using Kapell.Etcd.Replica.Machine;
using Kapell.Mvcc;
using Kapell.Raft;
using Kapell.Storage;

namespace Kapell.Etcd.Files.Snapshots;

/// <summary>The settings of a member restored from a snapshot. Names and defaults are those of upstream's flags.</summary>
internal sealed record RestoreSettings
{
    /// <summary>The snapshot file; empty when restoring from a backup.</summary>
    public string SnapshotPath { get; init; } = "";

    public required string DataDirectory { get; init; }

    /// <summary>The WAL directory; null to keep the log in the data directory.</summary>
    public string? WalDirectory { get; init; }

    public required string Name { get; init; }

    public required IReadOnlyList<string> PeerUrls { get; init; }

    /// <summary>Name and peer addresses of each member.</summary>
    public required IReadOnlyList<(string Name, IReadOnlyList<string> Urls)> InitialCluster { get; init; }

    public required string ClusterToken { get; init; }

    public bool SkipHashCheck { get; init; }

    /// <summary>
    /// The amount added to the latest revision, which is then marked compacted. From 0 (no bump) to
    /// <see cref="SnapshotRestore.RevisionBumpMax"/>.
    /// </summary>
    public long RevisionBump { get; init; }
}

/// <summary>Builds the data directory of a new cluster's member from a snapshot.</summary>
internal static class SnapshotRestore
{
    // All members of the new cluster start at the same log position: one entry per member, as if they had been added one by one.
    private const ulong FirstTerm = 1;

    /// <summary>The largest revision bump; it leaves at least as many revisions for later writes.</summary>
    public const long RevisionBumpMax = 1L << 61;

    /// <exception cref="InvalidDataException">The snapshot or the settings are wrong.</exception>
    /// <exception cref="IOException">A disk operation failed, or the file is damaged.</exception>
    public static void Run(IDisk disk, RestoreSettings settings)
    {
        VerifySettings(settings);
        (MvccStore store, AuthTables auth) =
            SnapshotFile.Load(disk, settings.SnapshotPath, !settings.SkipHashCheck, ScratchValues.In(disk, settings.DataDirectory));
        using (store)
        {
            Write(disk, settings, store, auth);
        }
    }

    /// <exception cref="InvalidDataException">The settings contradict each other, or the directory is not empty.</exception>
    public static void VerifySettings(RestoreSettings settings)
    {
        if (Directory.Exists(settings.DataDirectory) && Directory.EnumerateFileSystemEntries(settings.DataDirectory).Any())
        {
            throw new InvalidDataException($"data-dir \"{settings.DataDirectory}\" not empty or could not be read");
        }

        if (Directory.Exists(settings.WalDirectory) && Directory.EnumerateFileSystemEntries(settings.WalDirectory).Any())
        {
            throw new InvalidDataException($"wal-dir \"{settings.WalDirectory}\" not empty or could not be read");
        }

        IReadOnlyList<string> urls = settings.InitialCluster.FirstOrDefault(m => m.Name == settings.Name).Urls
            ?? throw new InvalidDataException($"couldn't find local name \"{settings.Name}\" in the initial cluster configuration");
        if (!urls.Order(StringComparer.Ordinal).SequenceEqual(settings.PeerUrls.Order(StringComparer.Ordinal)))
        {
            string missing = string.Join(",", urls.Order(StringComparer.Ordinal).Select(u => $"{settings.Name}={u}"));
            throw new InvalidDataException(
                $"--initial-cluster has {missing} but missing from --initial-advertise-peer-urls={string.Join(",", settings.PeerUrls)}");
        }

        if (settings.InitialCluster.SelectMany(static m => m.Urls).GroupBy(static u => u).Any(static g => g.Count() > 1))
        {
            throw new InvalidDataException("initial cluster has conflicting peer URLs: each member needs its own");
        }
    }

    /// <summary>Raises the latest revision by the bump and compacts to it; 0 does nothing.</summary>
    /// <exception cref="InvalidDataException">The revision would overflow.</exception>
    internal static void Raise(MvccStore store, long bump)
    {
        if (bump > long.MaxValue - store.Revision)
        {
            throw new InvalidDataException($"revision {store.Revision} cannot be raised by {bump}");
        }

        if (bump > 0)
        {
            store.Bump(store.Revision + bump);
        }
    }

    private static Member MemberOf(string name, IReadOnlyList<string> urls, string token)
    {
        Member member = new() { ID = ClusterIdentity.MemberId(urls, token), Name = name };
        member.PeerURLs.AddRange(urls);
        return member;
    }

    /// <summary>
    /// Writes the directory of a member of a new cluster: a checkpoint with this content, and a log with the member's identity.
    /// </summary>
    /// <param name="store">The content; its revision is bumped if the settings ask for that.</param>
    /// <exception cref="InvalidDataException">The bumped revision would overflow.</exception>
    public static void Write(IDisk disk, RestoreSettings settings, MvccStore store, AuthTables auth)
    {
        Raise(store, settings.RevisionBump);
        List<Member> members = [.. settings.InitialCluster.Select(m => MemberOf(m.Name, m.Urls, settings.ClusterToken))
            .OrderBy(static m => m.ID)];
        ulong cluster = ClusterIdentity.ClusterId(members.Select(static m => m.ID));
        ulong self = members.First(m => m.Name == settings.Name).ID;
        CheckpointHead head = new() { ClusterId = cluster, Index = (ulong)members.Count, Term = FirstTerm, Auth = auth };
        head.Voters.AddRange(members.Select(static m => m.ID));
        head.Members.AddRange(members);
        ReplicaSettings directories = new() { DataDirectory = settings.DataDirectory, DedicatedWalDirectory = settings.WalDirectory };
        disk.CreateDirectory(settings.DataDirectory);
        using DirectoryLock directoryLock = DirectoryLock.Acquire(settings.DataDirectory);
        if (settings.ClusterToken != FoundingToken.Default)
        {
            // Store only a non-default token: scripts for etcd restore without a token and then start with one, which must be accepted.
            FoundingToken.Write(disk, settings.DataDirectory, settings.ClusterToken);
        }

        LogHead log = new() { Identity = (cluster, self),
            State = new HardState(new Term(FirstTerm), MemberId.None, new LogIndex(head.Index)) };
        MemberFiles.Write(disk, (directories.CheckpointDirectory, directories.WalDirectory), directories.SegmentBytes, head, store, log,
            []);
    }
}
