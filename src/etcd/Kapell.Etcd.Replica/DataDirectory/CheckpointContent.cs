using System.Buffers;
using System.Buffers.Binary;
using Google.Protobuf;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Machine;
using Kapell.Mvcc;
using Kapell.Mvcc.Values;
using Kapell.Raft;
using Kapell.Storage;
using Kapell.Storage.Checkpoints;

namespace Kapell.Etcd.Replica.DataDirectory;

/// <summary>A checkpoint that was read into memory. Its receiver must dispose of the store.</summary>
internal sealed record LoadedCheckpoint(CheckpointHead Head, MvccStore Store)
{
    /// <summary>True if the checkpoint names value files; earlier releases cannot read such a one.</summary>
    public bool NamesFiles { get; init; }
}

/// <summary>Reads and writes a checkpoint's content: length (4) and <see cref="CheckpointHead"/>, then the serialized store.</summary>
internal static class CheckpointContent
{
    /// <summary>The size of one write to the disk.</summary>
    public const int PieceBytes = 256 * 1024;

    /// <summary>
    /// The bytes serialized per acquisition of the store's read lock. That usually takes far less than a millisecond, although one uncached
    /// record can take 30 microseconds.
    /// </summary>
    private const int GuardedBytes = 16 * 1024;

    private const int HeadBytesMax = 64 << 20;

    public static CheckpointHead HeadOf(ReplicaMachine replica) =>
        HeadOf(replica.ClusterId, replica.AppliedPosition, replica.Raft.ConfState, replica.Applier);

    public static CheckpointHead HeadOf(ulong cluster, LogPosition applied, ConfState conf, Applier applier)
    {
        CheckpointHead head = new()
        {
            ClusterId = cluster,
            Index = applied.Index.Value,
            Term = applied.Term.Value,
            AutoLeave = conf.AutoLeave,
            Auth = AuthRecordsCodec.Save(applier.Auth),
        };
        head.Voters.AddRange(conf.Voters.Select(static m => m.Value));
        head.VotersOutgoing.AddRange(conf.VotersOutgoing.Select(static m => m.Value));
        head.Learners.AddRange(conf.Learners.Select(static m => m.Value));
        head.LearnersNext.AddRange(conf.LearnersNext.Select(static m => m.Value));
        head.Members.AddRange(applier.Members.All);
        head.RemovedMembers.AddRange(applier.Members.Removed);
        head.Leases.AddRange(applier.Store.Leases.Remembered()
            .Select(static l => new LeaseCheckpoint { ID = l.Id, RemainingTTL = l.Remaining }));
        head.Alarms.AddRange(applier.Alarms.Select(static a => new AlarmMember { MemberID = a.Member, Alarm = a.Alarm }));
        return head;
    }

    public static SnapshotMetadata MetadataOf(CheckpointHead head) => new(
        new LogPosition(new Term(head.Term), new LogIndex(head.Index)),
        new ConfState
        {
            Voters = [.. head.Voters.Select(static v => new MemberId(v))],
            VotersOutgoing = [.. head.VotersOutgoing.Select(static v => new MemberId(v))],
            Learners = [.. head.Learners.Select(static v => new MemberId(v))],
            LearnersNext = [.. head.LearnersNext.Select(static v => new MemberId(v))],
            AutoLeave = head.AutoLeave,
        });

    /// <summary>Writes the whole content; <paramref name="guarded"/> runs each step under the store's read lock.</summary>
    public static void Write(Stream output, CheckpointHead head, CheckpointSource source, Action<Action> guarded,
        CancellationToken stopping) =>
        Write(output, head, source, guarded, static () => { }, stopping);

    /// <param name="between">Called after each piece, to throttle the writing.</param>
    public static void Write(
        Stream output, CheckpointHead head, CheckpointSource source, Action<Action> guarded, Action between, CancellationToken stopping)
    {
        foreach (long _ in WritePieces(output, head, source, guarded, PieceBytes))
        {
            stopping.ThrowIfCancellationRequested();
            between();
        }
    }

    /// <summary>
    /// Writes the content lazily, one piece per iteration, and yields the size of each. It is complete when the sequence ends.
    /// </summary>
    public static IEnumerable<long> WritePieces(Stream output, CheckpointHead head, CheckpointSource source, Action<Action> guarded,
        int pieceBytes)
    {
        byte[] encoded = Encode(head);
        output.Write(encoded);
        yield return encoded.Length;
        ArrayBufferWriter<byte> piece = new(pieceBytes);
        bool more = true;
        while (more)
        {
            while (more && piece.WrittenCount < pieceBytes)
            {
                guarded(() => more = source.WriteNext(piece, GuardedBytes));
            }

            output.Write(piece.WrittenSpan);
            yield return piece.WrittenCount;
            piece.ResetWrittenCount();
        }

        source.PublishFiles();
    }

    /// <exception cref="InvalidDataException">The content is not a Kapell checkpoint.</exception>
    /// <param name="values">Has the checkpoint's value files, and takes new ones; null keeps all values in memory.</param>
    public static LoadedCheckpoint Read(Stream input, ValueFolder? values = null) =>
        new(ReadHead(input), CheckpointLoader.Load(input, Task.Run, values, out bool namesFiles)) { NamesFiles = namesFiles };

    /// <summary>Parses the whole content without keeping the store, and returns the memory that its records would take.</summary>
    /// <exception cref="InvalidDataException">The content is not a Kapell checkpoint.</exception>
    public static (CheckpointHead Head, long Bytes) Measure(Stream input, ValueFolder? values) =>
        (ReadHead(input), CheckpointLoader.Measure(input, values));

    /// <summary>Yields a checkpoint file for a peer, with all values in it. Each piece is valid until the next.</summary>
    /// <exception cref="IOException">A file is damaged, or was deleted in favour of a newer checkpoint.</exception>
    public static IEnumerable<ReadOnlyMemory<byte>> Export(IDisk disk, string path, ValueFolder values)
    {
        using CheckpointReadStream file = CheckpointFile.Open(disk, path);
        byte[] head = Encode(ReadHead(file));
        IEnumerable<ReadOnlyMemory<byte>> store = CheckpointExpander.Expand(new CheckpointReader(file), values);
        foreach (ReadOnlyMemory<byte> piece in CheckpointFormat.Frame(file.Tag, store.Prepend(head)))
        {
            yield return piece;
        }
    }

    /// <summary>Deletes the checkpoints and value files that a new, durable checkpoint has replaced.</summary>
    /// <param name="rest">Throttles the deletions; null deletes at once, which keeps the files readable for their senders.</param>
    public static void DeleteReplaced(IDisk disk, string directory, ulong index, CheckpointSource source, ValueFolder values, Action? rest)
    {
        void DeleteOlder() => CheckpointFile.DeleteBefore(disk, directory, index, rest);
        if (source.NamesFiles)
        {
            DeleteOlder(); // An older one may hold all values, and so double the space.
        }
        else
        {
            CheckpointFile.DeleteOld(disk, directory, keep: 2, rest);
        }

        values.DeleteUnused(source.FileNumbers, DeleteOlder, () => rest?.Invoke());
    }

    /// <summary>Deletes what an interrupted checkpoint has left, so that a start has the same room each time.</summary>
    public static void Recover(IDisk disk, string directory, ValueFolder values)
    {
        disk.CreateDirectory(directory);

        // The last process may have ended between a rename and its sync, and this one relies on the names that it sees.
        disk.SyncDirectory(directory);
        CheckpointFile.DeleteTemporary(disk, directory);
        values.Recover(() => NamedFiles(disk, directory));
    }

    private static HashSet<int>? NamedFiles(IDisk disk, string directory)
    {
        HashSet<int>? named = null;
        try
        {
            foreach (ulong tag in CheckpointFile.Tags(disk, directory))
            {
                using CheckpointReadStream file = CheckpointFile.Open(disk, Path.Combine(directory, CheckpointFile.NameOf(tag)));
                ReadHead(file);
                (named ??= []).UnionWith(new CheckpointReader(file).Files ?? []);
            }
        }
        catch (Exception e) when (e is IOException or InvalidDataException or FormatException)
        {
            return null; // The load reports the damage.
        }

        return named;
    }

    private static byte[] Encode(CheckpointHead head)
    {
        byte[] encoded = new byte[sizeof(int) + head.CalculateSize()];
        BinaryPrimitives.WriteInt32LittleEndian(encoded, encoded.Length - sizeof(int));
        head.WriteTo(encoded.AsSpan(sizeof(int)));
        return encoded;
    }

    private static CheckpointHead ReadHead(Stream input)
    {
        Span<byte> length = stackalloc byte[4];
        input.ReadExactly(length);
        int bytes = BinaryPrimitives.ReadInt32LittleEndian(length);
        if (bytes is < 0 or > HeadBytesMax)
        {
            throw new InvalidDataException($"checkpoint: invalid header length of {bytes} bytes");
        }

        byte[] encoded = new byte[bytes];
        input.ReadExactly(encoded);
        return CheckpointHead.Parser.ParseFrom(encoded);
    }
}
