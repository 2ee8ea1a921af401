using Kapell.Base;
using Kapell.Etcd.Rpc.Metrics;

namespace Kapell.Etcd.Replica.Times;

/// <summary>
/// A member's latency histograms, in seconds unless stated otherwise, with etcd's buckets. Metrics of etcd's bbolt backend measure the
/// nearest equivalent in the in-memory store and its checkpoints, where there is one.
/// </summary>
/// <remarks>etcd: server/storage/wal/metrics.go, backend/metrics.go, snap/metrics.go, mvcc/metrics.go, txn/metrics.go</remarks>
internal sealed class MemberTimes(TimeProvider time)
{
    public Histogram LogWrites { get; } = Histogram.Exponential(0.001, 2, 14);

    public Histogram LogFlushes { get; } = Histogram.Exponential(0.001, 2, 14);

    /// <summary>The time to read one piece of a checkpoint from the store and write it to disk.</summary>
    public Histogram CheckpointPieces { get; } = Histogram.Exponential(0.001, 2, 14);

    /// <summary>The time to write a whole checkpoint.</summary>
    public Histogram Checkpoints { get; } = Histogram.Exponential(0.001, 2, 14);

    /// <summary>The time of a checkpoint's final fsync and rename.</summary>
    public Histogram CheckpointFlushes { get; } = Histogram.Exponential(0.001, 2, 14);

    /// <summary>The time to receive a snapshot from the leader and store it on disk.</summary>
    public Histogram ReceivedCheckpoints { get; } = Histogram.Exponential(0.1, 2, 10);

    public Histogram ReceivedFlushes { get; } = Histogram.Exponential(0.001, 2, 14);

    /// <summary>The time to stream a snapshot to a client, from the request to the last chunk.</summary>
    public Histogram Snapshots { get; } = Histogram.Exponential(0.01, 2, 17);

    /// <summary>The time to answer a defragmentation request, which is a no-op.</summary>
    public Histogram Defragmentations { get; } = Histogram.Exponential(0.1, 2, 13);

    public Histogram Hashes { get; } = Histogram.Exponential(0.01, 2, 15);

    public Histogram RevisionHashes { get; } = Histogram.Exponential(0.01, 2, 15);

    public OutcomeTimes Ranges { get; } = new(ApplyTimes.New);

    public ApplyTimes Applies { get; } = new(time);

    public CompactionTimes Compactions { get; } = new(time);
}
