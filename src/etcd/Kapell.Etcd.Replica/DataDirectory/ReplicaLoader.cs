using Kapell.Base;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Machine;
using Kapell.Mvcc;
using Kapell.Mvcc.Values;
using Kapell.Raft;
using Kapell.Storage;
using Kapell.Storage.Checkpoints;
using Kapell.Storage.Wal;

namespace Kapell.Etcd.Replica.DataDirectory;

/// <summary>The IDs and initial membership with which a new member starts.</summary>
/// <param name="Members">The founding members of a new cluster, identical on each of them; empty when joining an existing cluster.</param>
public sealed record Founding(ulong ClusterId, ulong MemberId, IReadOnlyList<Member> Members);

/// <summary>A member recovered from disk, with its write-ahead log open for writing.</summary>
/// <param name="HardState">The recovered term, vote and commit index.</param>
internal sealed record LoadedReplica(ReplicaMachine Replica, WriteAheadLog Log, HardState HardState, bool IsNew, string Story)
{
    /// <summary>The first records of each new segment; the log's writer keeps them up to date.</summary>
    public required LogHead LogHead { get; init; }

    /// <summary>The index of the loaded checkpoint. The replica may already have applied later entries.</summary>
    public LogIndex Checkpoint { get; init; }

    /// <summary>The bytes of the log's entries after that checkpoint.</summary>
    public long LogBytes { get; init; }

    /// <summary>True if that checkpoint names value files.</summary>
    public bool CheckpointNamesFiles { get; init; }

    public required ValueFolder Values { get; init; }
}

/// <summary>The identity and hard state that are repeated at the start of every log segment.</summary>
internal sealed class LogHead
{
    public required (ulong Cluster, ulong Member) Identity { get; set; }

    public HardState State { get; set; }

    public IReadOnlyList<WalRecord> Records() => [LogRecords.Identity(Identity.Cluster, Identity.Member), LogRecords.Of(State)];
}

/// <summary>Recovers a member from its newest intact checkpoint and the log after it, or initializes a new member.</summary>
internal static class ReplicaLoader
{
    // Exists in the checkpoints' directory until the first start has synced the identity. A damaged log can look as unused as that one.
    private const string BootstrapMarker = "bootstrapping";

    /// <summary>
    /// True if a member has been started here before. Deletes the log of a first start that ended before it wrote the member's identity,
    /// and so had sent and acknowledged nothing.
    /// </summary>
    public static bool IsThere(IDisk disk, ReplicaSettings settings)
    {
        disk.CreateDirectory(settings.WalDirectory);
        IReadOnlyList<string> names = disk.List(settings.WalDirectory);
        if (names.Count == 0)
        {
            return false;
        }

        string first = Segment.NameOf(1);
        disk.CreateDirectory(settings.CheckpointDirectory);
        if (names.Except([first, Segment.SpareName]).Any() || disk.List(settings.CheckpointDirectory) is not [BootstrapMarker])
        {
            return true;
        }

        bool isUsed = false;
        WriteAheadLog.Read(disk, settings.WalDirectory, new WalOptions(), record => isUsed = isUsed || !PrecedesIdentity(record));
        if (!isUsed)
        {
            disk.Delete(Path.Combine(settings.WalDirectory, first));
        }

        return isUsed;
    }

    /// <exception cref="IOException">The directory cannot be read or written; the message says which file and why.</exception>
    /// <param name="adjust">Lets tests change Raft settings that have no flag.</param>
    public static LoadedReplica Load(IDisk disk, ReplicaSettings settings, Prng prng, Func<RaftConfig, RaftConfig>? adjust = null)
    {
        ulong self = settings.Founding?.MemberId ?? 0;
        ulong cluster = settings.Founding?.ClusterId ?? 0;
        ValueFolder values = settings.Values ?? new ValueFolder(disk, settings.CheckpointDirectory, long.MaxValue);
        CheckpointContent.Recover(disk, settings.CheckpointDirectory, values);
        CheckpointFile.ReadLatestGood(
            disk,
            settings.CheckpointDirectory,
            reader => CheckpointContent.Read(reader, values),
            static content => content.Store.Dispose(),
            out IReadOnlyList<CorruptLogException> damaged,
            out LoadedCheckpoint? checkpoint);
        CheckpointHead? head = checkpoint?.Head;
        LogIndex checkpointIndex = new(head?.Index ?? 0);
        Applier applier = Restore(checkpoint, settings, values);
        ReplayedState replayed = new(applier, head);
        LogContent content = new(checkpointIndex.Value, head?.Term ?? 0, settings.ReplayBytesMax, replayed.Apply);
        LogHead logHead = new() { Identity = (cluster, self) };
        WalOptions options = new() { SegmentBytes = settings.SegmentBytes, SegmentHead = logHead.Records };
        MarkIfBootstrapping(disk, settings);
        WriteAheadLog log = WriteAheadLog.Open(disk, settings.WalDirectory, options, content.Take);
        if (content.Identity is { } identity)
        {
            // The stored identity overrides the settings: changed flags do not turn the directory into another member.
            (cluster, self) = identity;
            logHead.Identity = identity;
        }

        bool isNew = content.Judge(head, damaged, settings);
        logHead.State = content.State;
        if (content.ConflictsWithCheckpoint)
        {
            // The process ended between storing the leader's snapshot and logging that. Without this record, the next start would also
            // discard the entries that are appended from now on.
            log.Append([LogRecords.Checkpoint(replayed.Position)]);
        }

        bool isReplayed = replayed.Position.Index > checkpointIndex;
        head = isReplayed ? replayed.HeadIn(cluster) : head;
        if (settings.ForceNewCluster && !isNew)
        {
            content.BeAlone(new MemberId(self), head, log);
        }

        logHead.State = content.State;
        HardState state = content.State;
        if (head is not null && state.Commit.Value < head.Index)
        {
            state = state with { Commit = new LogIndex(head.Index) };
        }

        RaftConfig config = ConfigOf(new MemberId(self), settings, prng);
        RaftStart start = new() { HardState = state, Entries = content.Entries, IsSnapshotReplayed = isReplayed };
        if (head is not null)
        {
            start = start with { Snapshot = CheckpointContent.MetadataOf(head) };
        }

        RaftNode raft = new(adjust?.Invoke(config) ?? config, start);
        if (isNew)
        {
            BeginLog(log, logHead, raft, settings.Founding!.Members);
        }

        EndBootstrap(disk, settings.CheckpointDirectory);

        // Repeat identity and hard state at every start: a crash may have cut them from the newest segment, and the older segments that
        // hold them may be released.
        log.Append(logHead.Records());
        log.Sync();

        ReplicaMachine replica = new(raft, applier, cluster, replayed.Position, settings.QuotaBytes)
        {
            Retention = settings.Retention,
            LeaseCheckpoints = settings.LeaseCheckpoints,
            LeaseGraceMilliseconds = settings.LeaseGraceMilliseconds,
            LeadershipProofMilliseconds = settings.LeadershipProofMilliseconds,
            Promotion = new LearnerPromotion(settings.TicksOf(settings.PromoteLearnersAfter), settings.ElectionTicks),
            Voters = new VoterKeeper(
                new VoterRules(settings.Voters, settings.TicksOf(settings.VoterSteadyFor), settings.TicksOf(settings.ReplaceVoterAfter)),
                settings.ElectionTicks),
        };
        int entries = (int)(content.LastIndex - checkpointIndex.Value);
        string story = isNew ? "new member"
            : $"checkpoint at {checkpointIndex}, {CountedNoun.Of(entries, "entry", "entries")} of the log after it"
            + (log.Recovery.TornFile is null ? "" : $", torn end of {log.Recovery.TornFile} cut at {log.Recovery.TornOffset}");
        return new(replica, log, state, isNew, story)
        {
            LogHead = logHead,
            Checkpoint = checkpointIndex,
            CheckpointNamesFiles = checkpoint?.NamesFiles == true,
            LogBytes = content.Bytes,
            Values = values,
        };
    }

    private static Applier Restore(LoadedCheckpoint? checkpoint, ReplicaSettings settings, ValueFolder values)
    {
        Applier applier = new(checkpoint?.Store ?? new MvccStore(Task.Run, values), settings.LeaseTtlSecondsMin);
        if (checkpoint is not null)
        {
            MembershipCheck.Verify(checkpoint.Head, settings.CheckpointDirectory);
            applier.Restore(checkpoint.Head);
        }

        return applier;
    }

    private static RaftConfig ConfigOf(MemberId self, ReplicaSettings settings, Prng prng)
    {
        RaftConfig usual = new() { Id = self, Prng = prng };
        return usual with
        {
            ElectionTicks = settings.ElectionTicks,
            HeartbeatTicks = settings.HeartbeatTicks,
            PreVote = settings.PreVote,
            InflightBytesMax = Math.Min(usual.InflightBytesMax, settings.MemoryBytes / 32),
            UncommittedBytesMax = Math.Min(usual.UncommittedBytesMax, settings.MemoryBytes / 8),
        };
    }

    /// <summary>
    /// Writes the founding members and then this member's identity, so after a crash the log is either complete or has no identity.
    /// </summary>
    private static void BeginLog(WriteAheadLog log, LogHead head, RaftNode raft, IReadOnlyList<Member> founders)
    {
        ConfChange[] changes = [.. founders.Select(static m =>
            ConfChange.Of(ConfChangeKind.AddVoter, new MemberId(m.ID), new MembershipContext(0, m).Encode()))];
        if (changes.Length > 0)
        {
            raft.Bootstrap(changes);
            head.State = new HardState(raft.Term, MemberId.None, raft.LastIndex);
        }

        IEnumerable<Entry> entries = changes.Select(
            (c, i) => new Entry(new LogIndex((ulong)i + 1), raft.Term, EntryKind.ConfChange, c.Encode()));
        log.Append([.. entries.Select(LogRecords.Of), .. head.Records().Reverse()]);
        log.Sync();
    }

    private static void MarkIfBootstrapping(IDisk disk, ReplicaSettings settings)
    {
        disk.CreateDirectory(settings.WalDirectory);
        if (settings.Founding is not null && disk.List(settings.WalDirectory).Count == 0)
        {
            disk.Open(Path.Combine(settings.CheckpointDirectory, BootstrapMarker), DiskOpen.Create).Dispose();
            disk.SyncDirectory(settings.CheckpointDirectory);
        }
    }

    private static void EndBootstrap(IDisk disk, string directory)
    {
        if (disk.List(directory).Contains(BootstrapMarker))
        {
            disk.Delete(Path.Combine(directory, BootstrapMarker));
            disk.SyncDirectory(directory);
        }
    }

    /// <summary>True for the records that <see cref="BeginLog"/> writes before the identity.</summary>
    private static bool PrecedesIdentity(WalRecord record) => record.Type switch
    {
        LogRecords.EntryType => LogRecords.ToEntry(record) is { Kind: EntryKind.ConfChange, Term.Value: 1 },
        LogRecords.StateType => LogRecords.ToState(record) is { Term.Value: <= 1, Vote.IsNone: true },
        _ => false,
    };

    /// <summary>Accumulates the replayed log: the entries after the checkpoint, the hard state and the identity.</summary>
    /// <param name="heldBytesMax">The size of <see cref="Entries"/> above which the oldest committed ones are applied and dropped.</param>
    /// <param name="apply">Receives those entries, in order and without gaps after the checkpoint.</param>
    internal sealed class LogContent(ulong checkpointIndex, ulong checkpointTerm, long heldBytesMax, Action<Entry> apply)
    {
        private const int EntryOverheadBytes = 64;

        // The term of the log's entry at the checkpoint's index; null if the log has no such entry.
        private ulong? _termAtCheckpoint;
        private LogPosition _applied; // of the last entry passed to apply
        private long _heldBytes;

        /// <summary>The entries that were not applied yet.</summary>
        public List<Entry> Entries { get; } = [];

        public ulong LastIndex => AppliedIndex + (ulong)Entries.Count;

        /// <summary>The payload of all entries that were read after the checkpoint.</summary>
        public long Bytes { get; private set; }

        /// <summary>True if the log has an entry of another term at the checkpoint's index.</summary>
        public bool ConflictsWithCheckpoint => _termAtCheckpoint is { } term && term != checkpointTerm;

        private ulong AppliedIndex => Math.Max(checkpointIndex, _applied.Index.Value);

        public HardState State { get; private set; }

        public (ulong Cluster, ulong Member)? Identity { get; private set; }

        /// <summary>Verifies that log and checkpoint belong to the same cluster and form one history.</summary>
        /// <param name="damaged">Damaged checkpoints, which may have held the missing part.</param>
        /// <returns>True if the member is new: the log is empty, or its first start was interrupted.</returns>
        /// <exception cref="IOException">Log and checkpoint disagree, or entries are missing.</exception>
        public bool Judge(CheckpointHead? head, IReadOnlyList<CorruptLogException> damaged, ReplicaSettings settings)
        {
            bool isNew = Identity is null;
            if (isNew)
            {
                // An interrupted first start acknowledged nothing and can be discarded. With a checkpoint, a later term or a vote, a
                // missing identity means that the log lost its beginning.
                if (head is not null || State.Term.Value > 1 || !State.Vote.IsNone)
                {
                    throw new CorruptLogException(settings.WalDirectory, 0, "the log is in use but has no member identity");
                }

                Truncate(0);
                State = default;
            }

            Verify(damaged, settings.WalDirectory);
            if (isNew && settings.Founding is null)
            {
                throw new InvalidDataException(
                    $"{settings.WalDirectory} holds an unfinished log without a member identity; remove {settings.DataDirectory} and "
                        + $"start anew");
            }

            return head is null || Identity is not { } identity || head.ClusterId == identity.Cluster ? isNew
                : throw new InvalidDataException(
                $"{settings.CheckpointDirectory} belongs to cluster {head.ClusterId:x}, but the log to cluster {identity.Cluster:x}");
        }

        /// <summary>Applies <c>--force-new-cluster</c>: appends and flushes the membership changes, and commits the whole log.</summary>
        public void BeAlone(MemberId self, CheckpointHead? head, WriteAheadLog log)
        {
            IReadOnlyList<Entry> changes = ForcedMembership.Changes(self, head, Entries, State);
            if (changes.Count == 0)
            {
                return;
            }

            Entries.AddRange(changes);
            State = new HardState(changes[^1].Term, MemberId.None, changes[^1].Index);
            log.Append([.. changes.Select(LogRecords.Of), LogRecords.Of(State)]);
            log.Sync();
        }

        public void Take(WalRecord record)
        {
            switch (record.Type)
            {
                case LogRecords.EntryType:
                    Take(LogRecords.ToEntry(record));
                    break;
                case LogRecords.CheckpointType:
                    Truncate(0);
                    _termAtCheckpoint = LogRecords.ToCheckpoint(record) is var position && position.Index.Value == checkpointIndex
                        ? position.Term.Value : _termAtCheckpoint;
                    break;
                case LogRecords.StateType:
                    State = LogRecords.ToState(record);
                    break;
                case LogRecords.IdentityType:
                    Identity = LogRecords.ToIdentity(record);
                    break;
                default:
                    throw new InvalidDataException($"the write-ahead log holds a record of the unknown type {record.Type}");
            }

            if (_heldBytes > heldBytesMax)
            {
                ApplyOldest();
            }
        }

        private static long SizeOf(Entry entry) => entry.Data.Length + EntryOverheadBytes;

        /// <summary>
        /// Applies entries up to the commit index that the log has recorded so far: no later record can replace them (Raft §5.4). The
        /// newest stay, for lagging followers and for the backup log, which resumes at an entry that it knows.
        /// </summary>
        private void ApplyOldest()
        {
            // Judge discards or refuses such a log.
            if (Identity is null || ConflictsWithCheckpoint || Entries[0].Index.Value != AppliedIndex + 1)
            {
                return;
            }

            int count = 0;
            for (; count < Entries.Count - 1 && _heldBytes > heldBytesMax / 2 && Entries[count].Index <= State.Commit; count++)
            {
                apply(Entries[count]);
                _applied = Entries[count].Position;
                _heldBytes -= SizeOf(Entries[count]);
            }

            Entries.RemoveRange(0, count);
        }

        private void Truncate(int count)
        {
            for (int i = count; i < Entries.Count; i++)
            {
                _heldBytes -= SizeOf(Entries[i]);
            }

            Entries.RemoveRange(count, Entries.Count - count);
        }

        private void Verify(IReadOnlyList<CorruptLogException> damaged, string directory)
        {
            if (ConflictsWithCheckpoint)
            {
                // The checkpoint came from a leader and conflicts with the log, so the entries after it were never committed (Raft §7).
                Truncate(0);
            }

            if (Entries.Count > 0 && Entries[0].Index.Value != AppliedIndex + 1)
            {
                throw damaged.Count > 0 ? damaged[0] : new CorruptLogException(
                    directory, 0, $"the log begins at entry {Entries[0].Index}, but the newest checkpoint ends at {checkpointIndex}");
            }

            if (State.Commit.Value > LastIndex)
            {
                throw damaged.Count > 0 ? damaged[0] : new CorruptLogException(
                    directory, 0, $"entry {State.Commit} was committed, but the log ends at {LastIndex}");
            }
        }

        private void Take(Entry entry)
        {
            if (entry.Index.Value <= checkpointIndex)
            {
                _termAtCheckpoint = entry.Index.Value == checkpointIndex ? entry.Term.Value : _termAtCheckpoint;

                // A rewritten entry replaces all later ones, also when its own index is covered by the checkpoint.
                Truncate(0);
                return;
            }

            if (entry.Index <= _applied.Index)
            {
                if (entry.Term > _applied.Term)
                {
                    throw new InvalidDataException($"the write-ahead log replaces entry {entry.Index}, which it had recorded as committed");
                }

                return; // a founder's duplicate
            }

            // An entry with a known index and another term replaces that entry and all later ones (Raft §5.3). One with the same term is a
            // duplicate and truncates nothing: the founders' entries are written twice, and the second write may be torn.
            ulong first = Entries.Count == 0 ? entry.Index.Value : Entries[0].Index.Value;
            if (entry.Index.Value < first || entry.Index.Value - first > (ulong)Entries.Count)
            {
                throw new InvalidDataException($"the write-ahead log has entry {entry.Index} after {Entries[^1].Index}");
            }

            int at = (int)(entry.Index.Value - first);
            if (at < Entries.Count && Entries[at].Term == entry.Term)
            {
                return;
            }

            Truncate(at);
            Term before = at > 0 ? Entries[^1].Term : _applied.Term;
            if (entry.Term < before)
            {
                throw new InvalidDataException(
                    $"the write-ahead log has entry {entry.Index} of term {entry.Term} after one of term {before}");
            }

            Entries.Add(entry);
            _heldBytes += SizeOf(entry);
            Bytes += entry.Data.Length;
        }
    }
}
