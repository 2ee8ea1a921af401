using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.DataDirectory;
using Kapell.Etcd.Replica.Machine;
using Kapell.Mvcc;
using Kapell.Raft;
using Kapell.Storage;
using Kapell.Storage.Checkpoints;

namespace Kapell.Sim.World;

/// <summary>Writes a checkpoint in small steps, so that other events can interleave.</summary>
internal sealed class CheckpointJob
{
    private const int PieceBytes = 2048;
    private readonly CheckpointSource _source;
    private readonly IEnumerator<long> _pieces;
    private bool _ended;

    public CheckpointJob(IDisk disk, string directory, ReplicaMachine replica, bool namesFiles)
    {
        CheckpointHead head = CheckpointContent.HeadOf(replica);
        Metadata = CheckpointContent.MetadataOf(head);
        _source = namesFiles ? replica.Applier.Store.BeginLocalCheckpoint() : replica.Applier.Store.BeginCheckpoint();
        _pieces = Write(disk, directory, head).GetEnumerator();
    }

    public SnapshotMetadata Metadata { get; }

    public CheckpointSource Source => _source;

    /// <summary>Writes the next piece; returns false once the checkpoint is committed.</summary>
    public bool Step()
    {
        if (_pieces.MoveNext())
        {
            return true;
        }

        Abandon();
        return false;
    }

    public void Abandon()
    {
        if (!_ended)
        {
            _ended = true;
            _pieces.Dispose();
            _source.End();
        }
    }

    // The stream is never disposed, so an abandoned job leaves its file as a killed process does.
    private IEnumerable<long> Write(IDisk disk, string directory, CheckpointHead head)
    {
        CheckpointWriteStream file = CheckpointFile.Create(disk, directory, head.Index);
        foreach (long bytes in CheckpointContent.WritePieces(file, head, _source, static work => work(), PieceBytes))
        {
            yield return bytes;
        }

        file.Commit();
    }
}
