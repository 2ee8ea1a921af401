using System.Globalization;
using Grpc.Core;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Rpc;
using Kapell.Etcd.Rpc.Calls;
using Kapell.Etcd.Server.Authentication;
using Kapell.Mvcc.Auth;

namespace Kapell.Etcd.Server.Services;

/// <summary>The KV gRPC service: validates a request, then reads locally or proposes it to Raft.</summary>
/// <remarks>etcd: server/etcdserver/api/v3rpc/key.go, server/etcdserver/v3_server.go</remarks>
internal sealed class KvService(
    ReplicaClient replica, SharedStore shared, EtcdLimits limits, RangeReader ranges, ColdReader cold, Proposer proposer,
    Authenticator authenticator)
{
    private static readonly TimeSpan CompactionLook = TimeSpan.FromMilliseconds(2);

    public async Task<Reply> Range(RangeRequest request, ServerCallContext context)
    {
        EtcdError.ThrowIfAny(RequestChecks.Range(request));
        bool single = request.RangeEnd.IsEmpty;
        if (!request.Serializable)
        {
            EtcdError.ThrowIfAny(shared.Replica.IsLearner
                ? EtcdError.NotSupportedForLearner(context.RequestHeaders.GetValue(CallGate.ClientVersion)) : null);
            EtcdError.ThrowIfAny(await replica.ReadBarrierAsync(context.CancellationToken, prompt: single));
        }
        else if (!single)
        {
            // A range may be long, so move off the socket loop's thread.
            await Task.Yield();
        }

        Caller caller = await authenticator.IdentifyAsync(context);
        bool isPage = !single && request.Limit > 0 && !request.KeysOnly;
        return await ranges.ReadAsync(request, caller, isPage ? ReplyBytesOf(context) : null, context.CancellationToken);
    }

    /// <summary>Streams a range in chunks, all at the revision of the first. Added in etcd 3.7.</summary>
    /// <remarks>etcd: server/etcdserver/v3_server.go rangeStream</remarks>
    public async Task RangeStream(RangeRequest request, IServerStreamWriter<Reply> responseStream, ServerCallContext context)
    {
        EtcdError.ThrowIfAny(RequestChecks.RangeStream(request));
        if (!request.Serializable)
        {
            EtcdError.ThrowIfAny(await replica.ReadBarrierAsync(context.CancellationToken));
        }

        RangeChunks pieces = new(shared, request, await authenticator.IdentifyAsync(context), limits.RequestBytesMax);
        while (pieces.Next() is { } piece)
        {
            await responseStream.WriteAsync(piece, context.CancellationToken);
        }
    }

    public Task<Reply> Put(PutRequest request, ServerCallContext context)
    {
        EtcdError.ThrowIfAny(RequestChecks.Put(request));
        return request.IgnoreValue && shared.Store.Values is not null ? PrepareAndProposeAsync() : ProposeAsync();

        Task<Reply> ProposeAsync() => proposer.ProposeAsync(CommandKind.Put, request, request.CalculateSize(), context);

        async Task<Reply> PrepareAndProposeAsync()
        {
            await PrepareAsync(new RequestOp { RequestPut = request }, context);
            return await ProposeAsync();
        }
    }

    public Task<Reply> DeleteRange(DeleteRangeRequest request, ServerCallContext context)
    {
        EtcdError.ThrowIfAny(RequestChecks.DeleteRange(request));
        return proposer.ProposeAsync(CommandKind.DeleteRange, request, growth: 0, context);
    }

    public async Task<Reply> Txn(TxnRequest request, ServerCallContext context)
    {
        if (RequestChecks.IsNested(request))
        {
            // A nested transaction may hold hundreds of thousands of operations, so move off the socket loop's thread.
            await Task.Yield();
        }

        EtcdError.ThrowIfAny(RequestChecks.Txn(request, limits.TxnOperationsMax));
        if (shared.Store.Values is not null && ColdReader.DependsOnValues(request))
        {
            await PrepareAsync(new RequestOp { RequestTxn = request }, context);
        }

        if (!RequestChecks.IsReadOnly(request))
        {
            return await proposer.ProposeAsync(CommandKind.Txn, request, GrowthOf(request), context);
        }

        if (!RequestChecks.IsSerializable(request))
        {
            EtcdError.ThrowIfAny(await replica.ReadBarrierAsync(context.CancellationToken));
        }
        else
        {
            await Task.Yield();
        }

        Caller caller = await authenticator.IdentifyAsync(context);
        bool hasRanges = request.Success.Any(static o => o.RequestRange is { RangeEnd.IsEmpty: false });
        int bytesMax = (hasRanges ? ReplyBytesOf(context) : null) ?? Applier.ReplyBytesMax;
        return shared.Reading(() => ReadOnlyTxn(request, caller, Math.Min(bytesMax, shared.Replica.Applier.ReplyLimit)));
    }

    public async Task<Reply> Compact(CompactionRequest request, ServerCallContext context)
    {
        await authenticator.RequireAdministratorAsync(context);
        Reply reply = await proposer.ProposeAsync(CommandKind.Compact, request, growth: 0, context);

        // A physical compaction returns only when this member has freed the memory. Other requests continue meanwhile.
        // etcd: server/etcdserver/v3_server.go Compact
        while (request.Physical && shared.Reading(() => shared.Store.IsCompacting))
        {
            await Task.Delay(CompactionLook, shared.Time, context.CancellationToken);
        }

        return reply;
    }

    /// <summary>
    /// Returns the bytes to charge against the quota. Transactions without puts cost nothing, because they may free space.
    /// </summary>
    private static int GrowthOf(TxnRequest request) =>
        request.Success.Concat(request.Failure)
            .Any(static o => o.RequestCase is RequestOp.RequestOneofCase.RequestPut or RequestOp.RequestOneofCase.RequestTxn)
            ? request.CalculateSize()
            : 0;

    /// <summary>The client's own limit on a reply. It shortens a page of a range, and refuses a read-only transaction.</summary>
    private static int? ReplyBytesOf(ServerCallContext context) =>
        int.TryParse(context.RequestHeaders.GetValue("kapell-reply-bytes"), CultureInfo.InvariantCulture, out int bytes) && bytes > 0
            ? Math.Min(bytes, Applier.ReplyBytesMax)
            : null;

    private async Task PrepareAsync(RequestOp write, ServerCallContext context) =>
        await cold.PrepareAsync(write, await authenticator.IdentifyAsync(context), context.CancellationToken);

    private Reply ReadOnlyTxn(TxnRequest request, in Caller caller, int bytesMax)
    {
        EtcdError.ThrowIfAny(shared.Replica.Applier.Gate.Judge(request, caller));
        TxnExecutor executor = new(shared.Store);
        TxnExecutor.Plan plan = executor.Choose(request);
        EtcdError.ThrowIfAny(executor.CheckPlan(plan));
        ReplyWriter writer = new(bytesMax: bytesMax);
        shared.Header.Write(writer, shared.Store.Revision);
        executor.Run(plan, writer);
        if (executor.ReplyFault is { } fault)
        {
            writer.Release();
            throw ReplyEncoder.ToError(fault).ToException();
        }

        if (writer.IsTooLarge)
        {
            writer.Release();
            throw EtcdError.ReplyTooLarge(bytesMax).ToException();
        }

        return writer.Finish();
    }
}
