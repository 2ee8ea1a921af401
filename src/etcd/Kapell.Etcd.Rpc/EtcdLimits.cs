namespace Kapell.Etcd.Rpc;

/// <summary>The request, transaction and storage limits that flags set.</summary>
/// <remarks>etcd: server/embed/config.go</remarks>
public sealed record EtcdLimits
{
    /// <summary>The bytes allowed for gRPC overhead on top of the request size limit.</summary>
    /// <remarks>etcd: server/etcdserver/api/v3rpc/grpc.go grpcOverheadBytes</remarks>
    public const int FrameBytes = 512 * 1024;

    /// <summary>The maximum size of a client request in bytes (--max-request-bytes).</summary>
    public int RequestBytesMax { get; init; } = 1536 * 1024;

    /// <summary>The maximum number of operations in a transaction (--max-txn-ops).</summary>
    public int TxnOperationsMax { get; init; } = 128;

    /// <summary>The storage quota in bytes (--quota-backend-bytes); zero or less disables it.</summary>
    public long QuotaBytes { get; init; } = 2L << 30;

    /// <summary>True if there is a quota, and only current data counts towards it (--quota-policy=compact).</summary>
    internal bool CompactsUnderPressure { get; init; }

    /// <summary>The prefixes of the keys that a full store still accepts (--quota-reserved-prefixes).</summary>
    internal IReadOnlyList<string> ReservedPrefixes { get; init; } = [];

    /// <summary>The time between progress notifications to watches (--watch-progress-notify-interval).</summary>
    public TimeSpan WatchProgressInterval { get; init; } = TimeSpan.FromMinutes(10);
}
