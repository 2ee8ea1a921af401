namespace Kapell.Etcd.Client;

/// <summary>
/// The etcd v3 key-value, lease and watch API. Safe for concurrent use. Reads are retried on another endpoint, writes only if they cannot
/// have been sent. Failures throw <see cref="EtcdException"/>, and cancellation <see cref="OperationCanceledException"/>.
/// </summary>
public interface IEtcdClient : IAsyncDisposable
{
    /// <summary>Reads a key or a range of keys. The read is linearizable unless the range says otherwise.</summary>
    Task<EtcdRangeResult> RangeAsync(EtcdRange range, CancellationToken cancel);

    /// <summary>Runs a transaction atomically. All writes go through this call.</summary>
    Task<EtcdTxnResult> TxnAsync(EtcdTxn txn, CancellationToken cancel);

    /// <summary>
    /// Discards the store's history before <paramref name="revision"/>. Reads and watches of older revisions fail afterwards.
    /// </summary>
    Task CompactAsync(long revision, CancellationToken cancel);

    /// <summary>Creates a lease that expires after <paramref name="seconds"/> without a keep-alive, and returns its id.</summary>
    Task<long> LeaseGrantAsync(long seconds, CancellationToken cancel);

    /// <summary>
    /// Renews a lease once and returns its new time to live in seconds. Throws <see cref="EtcdErrorKind.LeaseNotFound"/> if it has ended.
    /// </summary>
    Task<long> LeaseKeepAliveAsync(long lease, CancellationToken cancel);

    /// <summary>Ends a lease now, which deletes its keys.</summary>
    Task LeaseRevokeAsync(long lease, CancellationToken cancel);

    /// <summary>
    /// True if the store sends the response to <see cref="IEtcdWatch.RequestProgressAsync"/> only after all earlier events. etcd before
    /// 3.4.31 and 3.5.13 could send it too early.
    /// </summary>
    /// <remarks>Kubernetes: apiserver/pkg/storage/feature/feature_support_checker.go</remarks>
    Task<bool> HasOrderedProgressAsync(CancellationToken cancellation) => Task.FromResult(false);

    /// <summary>Opens a watch on all keys with a prefix, from <paramref name="startRevision"/> on (0: from now).</summary>
    IEtcdWatch Watch(ReadOnlyMemory<byte> prefix, long startRevision, bool progressNotify);
}

/// <summary>
/// A watch on a key prefix, for a single reader. After a lost connection it resumes behind the last delivered revision, so each change
/// arrives exactly once and in order.
/// </summary>
public interface IEtcdWatch : IAsyncDisposable
{
    /// <summary>
    /// Yields the changes in the order of their revisions. Ends only by cancellation or with an exception:
    /// <see cref="EtcdErrorKind.Compacted"/> if changes were missed for good, <see cref="ObjectDisposedException"/> once the watch or its
    /// client is disposed.
    /// </summary>
    IAsyncEnumerable<EtcdWatchBatch> ReadAllAsync(CancellationToken cancel);

    /// <summary>Requests a progress notification, which arrives as an empty batch. Does nothing while disconnected.</summary>
    Task RequestProgressAsync(CancellationToken cancel);
}
