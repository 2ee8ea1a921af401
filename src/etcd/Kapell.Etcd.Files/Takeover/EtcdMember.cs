using Kapell.Etcd.Files.Snapshots;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.DataDirectory;
using Kapell.Etcd.Replica.Machine;
using Kapell.Mvcc;
using Kapell.Raft;
using Kapell.Storage;

namespace Kapell.Etcd.Files.Takeover;

/// <summary>The state of an etcd member, converted to Kapell's types.</summary>
/// <param name="State">The term, vote and commit index from the log; the commit index is at least the database's consistent index.</param>
/// <param name="Head">All state except the keys, at the consistent index; that index is 0 for an empty database.</param>
/// <param name="Entries">All later entries, committed or not, because an acknowledged entry may not be known as committed yet.</param>
internal sealed record EtcdMember(ulong Cluster, ulong Id, HardState State, CheckpointHead Head, IReadOnlyList<Entry> Entries)
{
    public required MvccStore Store { get; init; }

    /// <summary>Warnings to log for the operator.</summary>
    public required IReadOnlyList<string> Remarks { get; init; }
}

/// <summary>
/// Reads the database, log and snapshots of an etcd 3.4 to 3.7 member. The database holds everything applied up to its consistent index.
/// The membership at that index is rebuilt from the newest snapshot and the entries since, because in a 3.4 database it may be ahead.
/// </summary>
/// <remarks>etcd: server/etcdserver/bootstrap.go</remarks>
/// <param name="learnersMax">etcd's --max-learners.</param>
internal sealed class EtcdMemberReader(IDisk disk, string snapshots, string log, int learnersMax)
{
    private readonly List<string> _remarks = [];

    /// <exception cref="TakeoverException">A file is damaged or contradicts the others.</exception>
    /// <exception cref="IOException">A file cannot be read, or the database is damaged.</exception>
    public EtcdMember Read(string databasePath)
    {
        EtcdLogReader reader = new(disk, log);
        EtcdLogOverview overview = reader.ReadOverview();
        if (overview.Torn is { } torn)
        {
            _remarks.Add($"the log ends in a write that a crash stopped, in {torn}: using the records before it");
        }

        EtcdMembership membership = EtcdSnapshotFiles.ReadNewest(
            disk, snapshots, overview.Snapshots, bad => _remarks.Add($"passed over a damaged snapshot: {bad}"));
        using IDiskFile file = disk.Open(Database(databasePath, membership.Position, out string path), DiskOpen.Read);
        DatabaseReader database = new(file, path, file.Length);
        RefuseNewer(database, path);
        ulong at = Applied(database, path, membership.Position);
        List<EtcdEntry> raw = reader.ReadEntries(membership.Position.Index.Value, e => e.Index > at || EntryTranslator.ConcernsMembers(e));
        ulong last = membership.Position.Index.Value + (ulong)raw.Count;
        HardState state = State(overview.State, at, last, raw.Count > 0 ? raw[^1].Term : membership.Position.Term.Value);
        EntryTranslator translator = new(overview.Cluster, log) { LearnersMax = learnersMax };
        int before = (int)(at - membership.Position.Index.Value);
        CheckpointHead head = HeadAt(overview.Cluster, membership, raw.Take(before).Select(translator.Translate));
        List<Entry> entries = [.. raw.Skip(before).Select(translator.Translate)];
        if (membership.HasUserKeys || translator.UserRequestsV2 > 0)
        {
            _remarks.Add("it holds keys of the API of version 2, which is not served here: they stay in the old directory only");
        }

        ReadTables(database, head);
        if (head.Auth.Enabled && entries.Exists(DependsOnRelease))
        {
            _remarks.Add("etcd had not saved the outcome of its last transactions or grants. Its files name no release, so the newest "
                + "one's permission checks decide them. To be exact, go back to etcd, and stop its clients before you stop it");
        }

        return new EtcdMember(overview.Cluster, overview.Member, state, head, entries)
        {
            Store = at == 0 ? new MvccStore() : database.ReadStore(ScratchValues.Beside(disk, path)),
            Remarks = _remarks,
        };
    }

    /// <summary>Converts the database that a running leader has sent into a checkpoint in the folder of snapshots.</summary>
    /// <exception cref="IOException">The snapshot or the database is damaged.</exception>
    public CheckpointHead ConvertSent(ulong cluster, EtcdSnapshot snapshot, string path)
    {
        CheckpointHead head;
        try
        {
            head = HeadAt(cluster, EtcdSnapshotFiles.MembershipOf(snapshot), []);
        }
        catch (Exception e) when (EtcdSnapshotFiles.IsDamage(e))
        {
            throw new IOException($"{log} is not understood: {e.Message}", e);
        }

        using IDiskFile file = disk.Open(path, DiskOpen.Read);
        DatabaseReader database = new(file, path, file.Length);
        RefuseNewer(database, path);

        // The leader commits its database at the snapshot's index. The stored index may be lower, because not every entry saves it.
        if (database.ReadConsistentIndex() > head.Index)
        {
            throw new IOException($"the database of {log} is ahead of its entry {head.Index}");
        }

        ReadTables(database, head);
        using MvccStore store = database.ReadStore(ScratchValues.Beside(disk, path));
        MemberFiles.WriteCheckpoint(disk, snapshots, head, store);
        return head;
    }

    private static bool DependsOnRelease(Entry entry) => entry is { Kind: EntryKind.Normal, Data.IsEmpty: false }
        && Command.Decode(entry.Data.Span).Kind is CommandKind.Txn or CommandKind.RoleGrantPermission;

    private static void ReadTables(DatabaseReader database, CheckpointHead head)
    {
        head.Auth = database.ReadAuth();
        head.Alarms.AddRange(database.ReadAlarms());
        head.Leases.AddRange(database.ReadTimesLeft());
    }

    /// <summary>
    /// Picks the database file. If etcd stopped between logging a leader's snapshot and installing it, that snapshot's file is used.
    /// </summary>
    /// <remarks>etcd: server/storage/backend.go RecoverSnapshotBackend</remarks>
    private string Database(string usual, LogPosition snapshot, out string path)
    {
        path = usual;
        if (snapshot.Index.Value == 0)
        {
            return path;
        }

        ulong at;
        using (IDiskFile file = disk.Open(usual, DiskOpen.Read))
        {
            at = new DatabaseReader(file, usual, file.Length).ReadConsistentIndex();
        }

        string sent = $"{snapshot.Index.Value:x16}.snap.db";
        if (at < snapshot.Index.Value && disk.List(snapshots).Contains(sent))
        {
            path = Path.Combine(snapshots, sent);
            _remarks.Add($"the database is the one that the leader had sent, {sent}");
        }

        return path;
    }

    private static void RefuseNewer(DatabaseReader database, string path)
    {
        string version = database.ReadStorageVersion();
        if (version.Length > 0 && (!Version.TryParse(version, out Version? parsed) || parsed >= new Version(3, 8)))
        {
            throw new TakeoverException($"{path} is of storage version {version}, which this version does not know");
        }
    }

    private ulong Applied(DatabaseReader database, string path, LogPosition snapshot)
    {
        ulong at = database.ReadConsistentIndex();
        if (at >= snapshot.Index.Value)
        {
            return at;
        }

        if (at != 0)
        {
            throw new TakeoverException($"database file ({path} index {at}) does not match with snapshot (index {snapshot.Index})");
        }

        // Before 3.5 not every write saves the index. etcd accepts that too ("consistent index was never saved").
        _remarks.Add($"the database has no consistent index: assuming that of the snapshot at entry {snapshot.Index}");
        return snapshot.Index.Value;
    }

    private HardState State(EtcdHardState said, ulong applied, ulong last, ulong lastTerm)
    {
        if (applied > last || said.Commit > last)
        {
            throw new TakeoverException(
                $"{log} ends at entry {last}, but entry {Math.Max(applied, said.Commit)} was {(applied > last ? "applied" : "committed")}: "
                    + $"its end is lost");
        }

        if (said.Term < lastTerm || said.Term == 0)
        {
            throw new TakeoverException($"{log} holds an entry of term {lastTerm}, but this member never was beyond term {said.Term}");
        }

        // Applied entries are committed, even if etcd had not yet saved that commit index.
        return new HardState(new Term(said.Term), new MemberId(said.Vote), new LogIndex(Math.Max(said.Commit, applied)));
    }

    private CheckpointHead HeadAt(ulong cluster, EtcdMembership from, IEnumerable<Entry> before)
    {
        ConfState conf = from.Conf;
        LogPosition at = from.Position;
        foreach (Entry entry in before)
        {
            conf = Take(entry, conf, from.Members);
            at = entry.Position;
        }

        CheckpointHead head = new() { ClusterId = cluster, Index = at.Index.Value, Term = at.Term.Value, AutoLeave = conf.AutoLeave };
        head.Voters.AddRange(conf.Voters.Select(static m => m.Value));
        head.VotersOutgoing.AddRange(conf.VotersOutgoing.Select(static m => m.Value));
        head.Learners.AddRange(conf.Learners.Select(static m => m.Value));
        head.LearnersNext.AddRange(conf.LearnersNext.Select(static m => m.Value));
        head.Members.AddRange(from.Members.All);
        head.RemovedMembers.AddRange(from.Members.Removed);
        try
        {
            MembershipCheck.Verify(head, log);
        }
        catch (InvalidDataException e)
        {
            throw new TakeoverException(e.Message.TrimEnd('.'));
        }

        return head;
    }

    /// <summary>Applies an entry to the membership, with the same validation as a replica.</summary>
    private ConfState Take(Entry entry, ConfState conf, MemberRegistry members)
    {
        if (entry.Kind == EntryKind.Normal)
        {
            TakeAddresses(entry, members);
            return conf;
        }

        if (!ConfChange.TryDecode(entry.Data, out ConfChange change))
        {
            throw new TakeoverException($"{log}: entry {entry.Index} is not a valid membership change");
        }

        MembershipContext context = MembershipContext.Decode(change.Context);
        return members.Apply(change, context) is not null ? conf
            : conf.After(change) ?? throw new TakeoverException(
                $"{log}: entry {entry.Index} changes the membership in a way that is impossible");
    }

    private static void TakeAddresses(Entry entry, MemberRegistry members)
    {
        if (entry.Data.IsEmpty || Command.Decode(entry.Data.Span) is not { Request: Member said } command)
        {
            return;
        }

        if (command.Kind == CommandKind.MemberUpdate)
        {
            members.UpdatePeerUrls(said);
        }
        else
        {
            members.SetAttributes(said);
        }
    }
}
