using Kapell.Base;

namespace Kapell.Etcd.Server.Peers;

/// <summary>Counters of the traffic between this member and one peer since the start, for the metrics.</summary>
/// <remarks>etcd: server/etcdserver/api/rafthttp/metrics.go</remarks>
internal sealed class PeerCounts
{
    private long _sentBytes;
    private long _receivedBytes;
    private long _sendFailures;
    private long _receiveFailures;
    private long _disconnects;

    public long SentBytes => Interlocked.Read(ref _sentBytes);

    public long ReceivedBytes => Interlocked.Read(ref _receivedBytes);

    /// <summary>The number of dropped messages, plus streams that broke with data to send.</summary>
    public long SendFailures => Interlocked.Read(ref _sendFailures);

    /// <summary>The number of incoming streams that were closed because of invalid data.</summary>
    public long ReceiveFailures => Interlocked.Read(ref _receiveFailures);

    public long Disconnects => Interlocked.Read(ref _disconnects);

    /// <summary>Round-trip times in seconds of probes on an open connection.</summary>
    public Histogram RoundTrips { get; } = Histogram.Exponential(0.0001, 2, 16);

    /// <summary>The counters of checkpoints sent to the peer.</summary>
    public SnapshotCounts Snapshots { get; } = new();

    /// <summary>The counters of checkpoints received from the peer.</summary>
    public SnapshotCounts ReceivedSnapshots { get; } = new();

    public void Sent(int bytes) => Interlocked.Add(ref _sentBytes, bytes);

    public void Received(long bytes) => Interlocked.Add(ref _receivedBytes, bytes);

    public void SendFailed() => Interlocked.Increment(ref _sendFailures);

    public void ReceiveFailed() => Interlocked.Increment(ref _receiveFailures);

    public void Disconnected() => Interlocked.Increment(ref _disconnects);
}

/// <summary>Counts the checkpoint transfers with one peer in one direction.</summary>
internal sealed class SnapshotCounts
{
    private int _underWay;
    private long _failures;

    public int UnderWay => Volatile.Read(ref _underWay);

    public long Failures => Interlocked.Read(ref _failures);

    /// <summary>The durations in seconds of successful transfers.</summary>
    public Histogram Times { get; } = Histogram.Exponential(0.1, 2, 10);

    public long Successes => Times.Cumulated()[^1];

    public void Begun() => Interlocked.Increment(ref _underWay);

    public void Ended(TimeSpan took, bool whole)
    {
        Interlocked.Decrement(ref _underWay);
        if (whole)
        {
            Times.Observe(took.TotalSeconds);
        }
        else
        {
            Interlocked.Increment(ref _failures);
        }
    }
}
