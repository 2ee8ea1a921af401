using System.Text;
using Google.Protobuf;
using Grpc.Core;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Rpc;
using Kapell.Etcd.Rpc.Calls;
using Kapell.Etcd.Server.Authentication;
using Kapell.Etcd.Server.Logging;
using Kapell.Mvcc.Auth;
using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Server.Services;

/// <summary>Proposes writes to the Raft log, enforcing the request size limit and the storage quota.</summary>
public sealed class Proposer(ReplicaClient replica, SharedStore shared, EtcdLimits limits, Authenticator authenticator,
    ILogger<Proposer> logger, DiskReserve? reserve = null)
{
    // The bytes charged per key on top of its size.
    // etcd: server/storage/quota.go
    private const int KeyOverheadBytes = 256;

    // The size of an update that may use the margin of a full memory, such as a heartbeat.
    private const int SmallWriteBytes = 4 << 10;

    private readonly QuotaGate? _gate = limits.CompactsUnderPressure ? new QuotaGate(replica, shared, limits) : null;
    private int _alarming;

    /// <summary>Null if only the quota limits the store.</summary>
    internal MemoryGuard? Memory { get; init; }

    /// <summary>Tells whether members of etcd may apply a proposal too; null without <c>--follow-etcd</c>.</summary>
    internal Func<bool>? FollowsEtcd { get; init; }

    /// <summary>Creates a proposer without a <see cref="DiskReserve"/>.</summary>
    public Proposer(ReplicaClient replica, SharedStore shared, EtcdLimits limits, Authenticator authenticator, ILogger<Proposer> logger)
        : this(replica, shared, limits, authenticator, logger, null)
    {
    }

    /// <summary>
    /// Proposes a client's write and returns its reply once applied. With etcd's quota policy, a write beyond the quota
    /// raises the NOSPACE alarm.
    /// </summary>
    /// <param name="growth">Bytes by which the store may grow; 0 when the request needs no space.</param>
    public async Task<Reply> ProposeAsync(CommandKind kind, IMessage request, int growth, ServerCallContext context)
    {
        if (_gate is null && growth > 0 && limits.QuotaBytes > 0 && shared.Store.LiveBytes + growth + KeyOverheadBytes > limits.QuotaBytes)
        {
            await RaiseAlarmAsync(context.CancellationToken);
            throw EtcdError.NoSpace.ToException();
        }

        if (_gate is null && growth > 0 && kind != CommandKind.LeaseGrant)
        {
            RequireMemory(request, growth);
        }

        if (growth > 0 && reserve is not null && (!HasRoomForKeys(reserve, request, growth) || !HasRoomForValues(reserve, growth)))
        {
            // The trailer tells Kapell's client that nothing was proposed, and that another member may have room.
            throw new RpcException(EtcdError.NoSpace.ToException().Status, new Metadata { { "kapell-disk-full", "true" } });
        }

        Caller caller = await authenticator.IdentifyAsync(context);
        if (FollowsEtcd?.Invoke() == true && RefusalBesideEtcd(request, caller) is not null)
        {
            // The refusal may come from stale local state: check again after a read barrier.
            EtcdError.ThrowIfAny(await replica.ReadBarrierAsync(context.CancellationToken));
            caller = await authenticator.IdentifyAsync(context);
            EtcdError.ThrowIfAny(RefusalBesideEtcd(request, caller));
        }

        // Key writes may resume inline, because only sending the response remains.
        bool prompt = kind is CommandKind.Put or CommandKind.DeleteRange or CommandKind.Txn;
        if (_gate is null || growth == 0)
        {
            return Answer(await replica.ProposeAsync(kind, Checked(request), context.CancellationToken, caller, prompt));
        }

        WriteCost cost = await _gate.EnterAsync(Checked(request), growth, Memory, context.CancellationToken);
        try
        {
            return Answer(await replica.ProposeAsync(kind, request, context.CancellationToken, caller, prompt));
        }
        finally
        {
            _gate.Leave(cost);
        }
    }

    /// <summary>Proposes a request that needs no quota, for a caller that is already identified.</summary>
    public async Task<Reply> ProposeAsync(CommandKind kind, IMessage request, Caller caller, CancellationToken cancellation)
    {
        Reply reply = Answer(await replica.ProposeAsync(kind, Checked(request), cancellation, caller));
        bool revokes = kind is CommandKind.UserDelete or CommandKind.UserRevokeRole or CommandKind.RoleDelete
            or CommandKind.RoleRevokePermission;
        if (revokes && authenticator.Enabled)
        {
            ServerLog.Notice(logger, "a right is revoked, but running watches go on, as in etcd; restart the members in turn to end them");
        }

        return reply;
    }

    private static Reply Answer(in ApplyOutcome outcome) => outcome.Error is null ? outcome.Reply! : throw outcome.Error.ToException();

    /// <summary>
    /// Checks a request before it enters a log that etcd applies. etcd drops the ranges of another member's transaction unchecked, so it
    /// would perform the writes of one that this member refuses for a range's permission or revision.
    /// </summary>
    /// <remarks>etcd 3.5: server/etcdserver/server.go applyEntryNormal</remarks>
    private EtcdError? RefusalBesideEtcd(IMessage request, Caller caller) => shared.Reading(() =>
    {
        EtcdError? refusal = shared.Replica.Applier.Gate.Judge(request, caller);
        if (refusal is not null || request is not TxnRequest txn)
        {
            return refusal;
        }

        IEnumerable<RangeRequest> ranges = txn.Success.Concat(txn.Failure).Select(static op => op.RequestRange).OfType<RangeRequest>();
        return ranges.Select(range => TxnExecutor.CheckRange(shared.Store, range)).FirstOrDefault(static error => error is not null);
    });

    private static IEnumerable<ByteString> KeysPutBy(IMessage? request) => request switch
    {
        PutRequest put => [put.Key],
        TxnRequest txn => txn.Success.Concat(txn.Failure).SelectMany(static op => KeysPutBy((IMessage?)op.RequestPut ?? op.RequestTxn)),
        _ => [],
    };

    /// <summary>
    /// A full disk takes updates, because Kubernetes updates an object before deleting it. It also takes small new keys with a reserved
    /// prefix, without which no API server could start.
    /// </summary>
    private bool HasRoomForKeys(DiskReserve disk, IMessage request, int bytes)
    {
        bool IsReserved(ByteString key) =>
            bytes <= QuotaPolicy.LargeBytes && limits.ReservedPrefixes.Any(prefix => key.Span.StartsWith(Encoding.UTF8.GetBytes(prefix)));
        return !disk.IsFull || KeysPutBy(request).All(key => IsReserved(key) || Has(key.Span));
    }

    /// <summary>
    /// With value files, updates fill the disk too. They must leave room for the log and the checkpoint that free it, and large ones also
    /// for small ones.
    /// </summary>
    private bool HasRoomForValues(DiskReserve disk, int bytes) => shared.Store.Values is null
        || disk.TryAdmit(2L * bytes, shared.Store.BytesWithoutFiles + (disk.StepBytes / 4 * (bytes > SmallWriteBytes ? 6 : 3)));

    /// <summary>With etcd's quota policy every put needs memory, because only clients compact the history.</summary>
    private void RequireMemory(IMessage request, int bytes)
    {
        if (Memory?.RoomBefore(bytes, shared.Store.LiveBytes) is not { } room || bytes <= room)
        {
            return;
        }

        if (bytes > SmallWriteBytes || room < -2 * Memory.Margin || !KeysPutBy(request).All(key => Has(key.Span)))
        {
            throw Memory.Refuse();
        }
    }

    private bool Has(ReadOnlySpan<byte> key)
    {
        byte[] copy = key.ToArray();
        return shared.Reading(() => shared.Store.TryGet(copy, 0, out _));
    }

    private IMessage Checked(IMessage request) =>
        request.CalculateSize() <= limits.RequestBytesMax ? request : throw EtcdError.RequestTooLarge.ToException();

    private async Task RaiseAlarmAsync(CancellationToken cancellation)
    {
        ulong self = shared.Header.MemberId;
        bool raised = shared.Reading(() => shared.Replica.Applier.Alarms.Contains((self, AlarmType.Nospace)));
        if (raised || Interlocked.Exchange(ref _alarming, 1) == 1)
        {
            return;
        }

        try
        {
            ServerLog.NoSpace(logger, shared.Store.LiveBytes, limits.QuotaBytes);
            AlarmRequest request = new() { Action = AlarmRequest.Types.AlarmAction.Activate, MemberID = self, Alarm = AlarmType.Nospace };
            await replica.ProposeAsync(CommandKind.Alarm, request, cancellation);
        }
        finally
        {
            Volatile.Write(ref _alarming, 0);
        }
    }
}
