using Google.Protobuf;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.DataDirectory;
using Kapell.Etcd.Replica.Machine;
using Kapell.Mvcc;
using Kapell.Mvcc.Values;
using Kapell.Raft;
using Kapell.Storage;
using Kapell.Storage.Checkpoints;
using Kapell.Storage.Wal;

namespace Kapell.Etcd.Files.Snapshots;

/// <summary>A fault in a member's files.</summary>
/// <param name="Offset">The byte offset in the file; null if the fault has no single position.</param>
/// <param name="Next">What the operator should do.</param>
internal sealed record DirectoryFault(string File, long? Offset, string Reason, string Next);

/// <summary>The result of verifying a member's files: what could be read, and the faults found.</summary>
internal sealed record DirectoryFindings
{
    public (ulong Cluster, ulong Member) Identity { get; set; }

    public int Members { get; set; }

    /// <summary>The newest intact checkpoint; null if the member has none.</summary>
    public CheckpointInfo? Checkpoint { get; set; }

    public int Checkpoints { get; set; }

    public int Segments { get; set; }

    /// <summary>The index range of the entries after the checkpoint; zeros if the log has none.</summary>
    public (ulong First, ulong Last) Entries { get; set; }

    public HardState State { get; set; }

    public long Revision { get; set; }

    public long CompactRevision { get; set; }

    public long Keys { get; set; }

    /// <summary>The HashKV hash at the newest revision.</summary>
    public uint Hash { get; set; }

    /// <summary>Findings to report that are not faults, such as a torn write at the end of the log.</summary>
    public List<string> Notes { get; } = [];

    public List<DirectoryFault> Faults { get; } = [];
}

/// <summary>
/// Verifies a stopped member's files: reads them as startup would, plus the older checkpoints, and applies the committed entries in memory.
/// Modifies no files.
/// </summary>
internal sealed class DirectoryCheck(IDisk disk, ReplicaSettings settings)
{
    private const string Replace =
        "delete nothing; if the cluster has other members, remove this one, empty its data directory and add it anew; otherwise "
        + "restore the newest snapshot or backup (etcdutl snapshot restore, etcdutl restore)";

    private const string DoWithout =
        "the member can start from another checkpoint and the log, and then writes a new one; check the device first (dmesg)";
    private const string DropKey =
        "if the cluster has other members, replace this one; otherwise start it, put or delete the key and compact, or restore a backup";

    private const string Newer = "start the newer version of Kapell that wrote it";

    private readonly DirectoryFindings _found = new();
    private readonly ValueFolder _values = ScratchValues.In(disk, settings.CheckpointDirectory);
    private ulong? _cluster;
    private ulong? _member;
    private Term _term;

    public DirectoryFindings Run()
    {
        LoadedCheckpoint? newest = ReadCheckpoints();
        using Applier content = new(newest?.Store ?? new MvccStore(null, _values), leaseTtlSecondsMin: 1);
        int before = _found.Faults.Count;
        try
        {
            if (newest is not null)
            {
                content.Restore(newest.Head);
            }

            ReplicaLoader.LogContent log = ReadLog(newest?.Head, content);
            foreach (Entry entry in log.Entries)
            {
                Replay(entry, content, committed: entry.Index <= log.State.Commit);
            }

            if (VerifyValues(content.Store))
            {
                Describe(content);
            }
        }
        catch (Exception e) when (IsDamage(e))
        {
            Add(settings.WalDirectory, e, Replace);
        }

        if (_found.Faults.Count == before)
        {
            for (int i = 0; i < before; i++)
            {
                _found.Faults[i] = _found.Faults[i] with { Next = _found.Faults[i].Next == Replace ? DoWithout : _found.Faults[i].Next };
            }
        }

        return _found;
    }

    /// <summary>Verifies all checkpoints and returns the newest intact one.</summary>
    private LoadedCheckpoint? ReadCheckpoints()
    {
        if (!Directory.Exists(settings.CheckpointDirectory))
        {
            return null;
        }

        LoadedCheckpoint? newest = null;
        string shape = CheckpointFile.NameOf(0);
        foreach (string name in disk.List(settings.CheckpointDirectory).Reverse()
            .Where(n => n.Length == shape.Length && n.EndsWith(shape[16..], StringComparison.Ordinal)))
        {
            _found.Checkpoints++;
            string path = Path.Combine(settings.CheckpointDirectory, name);
            if (ReadCheckpoint(path, name) is not { } read)
            {
                continue;
            }

            if (newest is null)
            {
                (newest, _found.Checkpoint) = (read.Content, read.Info);
            }
            else
            {
                read.Content.Store.Dispose();
            }
        }

        return newest;
    }

    private (LoadedCheckpoint Content, CheckpointInfo Info)? ReadCheckpoint(string path, string name)
    {
        LoadedCheckpoint? content = null;
        try
        {
            using CheckpointReadStream reader = CheckpointFile.Open(disk, path);
            content = CheckpointContent.Read(reader, _values);
            reader.CopyTo(Stream.Null); // Reading to the end verifies the checksum.
            if (reader.Tag != content.Head.Index || name != CheckpointFile.NameOf(reader.Tag))
            {
                throw new InvalidDataException(
                    $"its head is of entry {reader.Tag}, its content of entry {content.Head.Index}: the file was renamed or put together "
                        + $"of two");
            }

            MembershipCheck.Verify(content.Head, settings.CheckpointDirectory);
            return (content, new CheckpointInfo(path, reader.Tag, reader.FileBytes));
        }
        catch (Exception e) when (IsDamage(e))
        {
            content?.Store.Dispose();
            Add(path, e, Replace);
            return null;
        }
    }

    private ReplicaLoader.LogContent ReadLog(CheckpointHead? head, Applier content)
    {
        ulong checkpoint = head?.Index ?? 0;
        ReplicaLoader.LogContent log =
            new(checkpoint, head?.Term ?? 0, settings.ReplayBytesMax, entry => Replay(entry, content, committed: true));
        WalRecovery read = WriteAheadLog.Read(disk, settings.WalDirectory, new WalOptions(), record =>
        {
            Follow(record);
            log.Take(record);
        });
        _found.Segments = read.Segments;
        if (read.TornFile is not null)
        {
            _found.Notes.Add($"the log ends in the middle of a record, at offset {read.TornOffset} in {read.TornFile}: normal after a "
                + $"crash, nothing of it was acknowledged, and a start cuts it off");
        }

        _ = log.Judge(head, [], settings);
        _found.Identity = log.Identity ?? default;
        _found.State = log.State;
        _found.Entries = log.LastIndex == checkpoint ? default : (checkpoint + 1, log.LastIndex);
        return log;
    }

    /// <summary>Checks what startup does not: the identity never changes and the term never decreases.</summary>
    private void Follow(WalRecord record)
    {
        if (record.Type == LogRecords.IdentityType)
        {
            (ulong cluster, ulong member) = LogRecords.ToIdentity(record);
            if ((_cluster ?? cluster) != cluster || (_member ?? member) != member)
            {
                throw new InvalidDataException(
                    $"the log says first that it is of member {_member:x} of cluster {_cluster:x}, then of member {member:x} of cluster "
                        + $"{cluster:x}: segments of two members");
            }

            (_cluster, _member) = (cluster, member);
        }

        if (record.Type == LogRecords.StateType)
        {
            HardState state = LogRecords.ToState(record);
            if (state.Term < _term)
            {
                throw new InvalidDataException($"the log says term {state.Term} after it said {_term}");
            }

            _term = state.Term;
        }
    }

    /// <summary>Applies a committed entry as a member would; an uncommitted one is only decoded.</summary>
    private static void Replay(Entry entry, Applier content, bool committed)
    {
        try
        {
            Take(entry, content, committed);
        }
        catch (Exception e) when (IsDamage(e))
        {
            throw new InvalidDataException($"entry {entry.Index} of the log cannot be carried out: {e.Message}", e);
        }
    }

    private static void Take(Entry entry, Applier content, bool committed)
    {
        if (entry.Kind == EntryKind.ConfChange)
        {
            if (!ConfChange.TryDecode(entry.Data, out ConfChange change))
            {
                throw new InvalidDataException("it is not a valid membership change");
            }

            MembershipContext context = MembershipContext.Decode(change.Context);
            if (committed)
            {
                content.Members.Apply(change, context);
            }
        }
        else if (!entry.Data.IsEmpty)
        {
            Command command = Command.Decode(entry.Data.Span);
            if (committed)
            {
                content.Replay(command, entry.Index.Value);
            }
        }
    }

    /// <summary>Reads all values in files, and reports the first damaged ones; true if there is none.</summary>
    private bool VerifyValues(MvccStore store)
    {
        const int KeysAtOnce = 65536, ReportedMax = 100;
        List<DamagedValueException> damaged = [];
        for (byte[]? next = []; next is not null && store.Values is not null && damaged.Count < ReportedMax;)
        {
            using DeferredReads reads = new();
            next = store.DeferFrom(next, KeysAtOnce, long.MaxValue, reads);
            damaged.AddRange(reads.Verify(CancellationToken.None));
        }

        _found.Faults.AddRange(damaged.Take(ReportedMax).Select(static d => new DirectoryFault(d.File, d.Offset, d.Reason, DropKey)));
        return damaged.Count == 0;
    }

    private void Describe(Applier content)
    {
        MvccStore store = content.Store;
        (_found.Revision, _found.CompactRevision, _found.Keys) = (store.Revision, store.CompactRevision, store.LiveKeyCount);
        _found.Hash = StoreHash.Compute(store, store.Revision);
        _found.Members = content.Members.All.Count;
        ulong self = _found.Identity.Member;
        if (content.Members.Removed.Contains(self))
        {
            _found.Notes.Add($"member {self:x} was removed from its cluster for good: it ends when it is started");
        }
        else if (_found.Members > 0 && content.Members.Find(self) is null)
        {
            _found.Notes.Add($"member {self:x} does not know yet that it was added to its cluster: it learns that from the other members");
        }
    }

    private static bool IsDamage(Exception e) =>
        e is CorruptLogException or UnknownFormatException or InvalidDataException or InvalidProtocolBufferException
            or EndOfStreamException or DamagedValueException;

    private void Add(string file, Exception e, string next) => _found.Faults.Add(e switch
    {
        CorruptLogException damage => new DirectoryFault(damage.File, damage.Offset, damage.Reason, next),
        UnknownFormatException => new DirectoryFault(file, null, e.Message, Newer),
        _ => new DirectoryFault(file, null, e.Message, next),
    });
}
