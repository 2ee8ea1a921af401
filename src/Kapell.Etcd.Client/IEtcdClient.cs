namespace Kapell.Etcd.Client;

/// <summary>
/// The calls of an etcd v3 store. Safe for concurrent use. Reads are tried again on another endpoint when one fails;
/// writes only when they cannot have been sent. Every failure is an <see cref="EtcdException"/>, or <see
/// cref="OperationCanceledException"/> when the caller's token ends it.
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
    /// Whether an answer to <see cref="IEtcdWatch.RequestProgressAsync"/> comes after all events before its revision. etcd before 3.4.31
    /// and 3.5.13 could send it earlier (apiserver: storage/feature RequestWatchProgress).
    /// </summary>
    Task<bool> HasOrderedProgressAsync(CancellationToken cancellation) => Task.FromResult(false);

    /// <summary>Opens a watch on all keys with a prefix, from <paramref name="startRevision"/> on (0: from now).</summary>
    IEtcdWatch Watch(ReadOnlyMemory<byte> prefix, long startRevision, bool progressNotify);
}

/// <summary>
/// One watch. Survives lost connections by resuming after the last revision delivered, so each change comes exactly once and in
/// order. One reader.
/// </summary>
public interface IEtcdWatch : IAsyncDisposable
{
    /// <summary>
    /// Yields the changes in the order of their revisions. Ends only by cancellation or with an exception:
    /// <see cref="EtcdErrorKind.Compacted"/> if changes were missed for good.
    /// </summary>
    IAsyncEnumerable<EtcdWatchBatch> ReadAllAsync(CancellationToken cancel);

    /// <summary>Asks for a progress batch soon. Does nothing while not connected.</summary>
    Task RequestProgressAsync(CancellationToken cancel);
}
