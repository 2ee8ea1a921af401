using System.Diagnostics;
using Kapell.Etcd.Client;

namespace Kapell.ApiServer.Tracing;

/// <summary>
/// Creates a span for each etcd call of a sampled request. .NET's HTTP client propagates it in the <c>traceparent</c> header, so an etcd
/// with tracing continues the trace.
/// </summary>
internal sealed class TracedStore(IEtcdClient etcd, RequestTraces traces) : IEtcdClient
{
    public Task<EtcdRangeResult> RangeAsync(EtcdRange range, CancellationToken cancel) =>
        CallAsync("KV", "Range", () => etcd.RangeAsync(range, cancel));

    public Task<EtcdTxnResult> TxnAsync(EtcdTxn txn, CancellationToken cancel) => CallAsync("KV", "Txn", () => etcd.TxnAsync(txn, cancel));

    public Task<long> LeaseGrantAsync(long seconds, CancellationToken cancel) =>
        CallAsync("Lease", "LeaseGrant", () => etcd.LeaseGrantAsync(seconds, cancel));

    // The remaining calls come only from background tasks, which are not traced.
    public Task CompactAsync(long revision, CancellationToken cancel) => etcd.CompactAsync(revision, cancel);

    public Task<long> LeaseKeepAliveAsync(long lease, CancellationToken cancel) => etcd.LeaseKeepAliveAsync(lease, cancel);

    public Task LeaseRevokeAsync(long lease, CancellationToken cancel) => etcd.LeaseRevokeAsync(lease, cancel);

    public Task<bool> HasOrderedProgressAsync(CancellationToken cancellation) => etcd.HasOrderedProgressAsync(cancellation);

    public IEtcdWatch Watch(ReadOnlyMemory<byte> prefix, long startRevision, bool progressNotify) =>
        etcd.Watch(prefix, startRevision, progressNotify);

    public ValueTask DisposeAsync() => etcd.DisposeAsync();

    private async Task<T> CallAsync<T>(string service, string method, Func<Task<T>> call)
    {
        using Activity? span = traces.BeginCall($"etcdserverpb.{service}/{method}");
        span?.SetTag("rpc.system", "grpc").SetTag("rpc.service", "etcdserverpb." + service).SetTag("rpc.method", method);
        try
        {
            return await call();
        }
        catch (EtcdException e)
        {
            span?.SetStatus(ActivityStatusCode.Error, e.Message);
            throw;
        }
    }
}
