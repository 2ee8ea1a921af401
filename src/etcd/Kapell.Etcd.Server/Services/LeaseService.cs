using Grpc.Core;
using Kapell.Base;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Rpc;
using Kapell.Etcd.Rpc.Calls;
using Kapell.Etcd.Server.Authentication;
using Kapell.Etcd.Server.Peers;
using Kapell.Mvcc.Auth;

namespace Kapell.Etcd.Server.Services;

/// <summary>The Lease gRPC service: grants, renews, revokes and lists leases.</summary>
/// <remarks>etcd: server/etcdserver/api/v3rpc/lease.go</remarks>
public sealed class LeaseService(ReplicaClient replica, SharedStore shared, Proposer proposer, LeaderCalls leader, LeaseIds ids,
    Authenticator authenticator) : Lease.LeaseBase
{
    /// <inheritdoc/>
    public override async Task<LeaseGrantResponse> LeaseGrant(LeaseGrantRequest request, ServerCallContext context)
    {
        LeaseGrantRequest granted = request.Clone();
        if (granted.ID == 0)
        {
            granted.ID = ids.Next();
        }

        await authenticator.RequireCallerAsync(context);
        Reply reply = await proposer.ProposeAsync(CommandKind.LeaseGrant, granted, granted.CalculateSize(), context);
        return LeaseGrantResponse.Parser.ParseFrom(reply.Span);
    }

    /// <inheritdoc/>
    public override async Task<LeaseRevokeResponse> LeaseRevoke(LeaseRevokeRequest request, ServerCallContext context)
    {
        await authenticator.RequireCallerAsync(context);
        Reply reply = await proposer.ProposeAsync(CommandKind.LeaseRevoke, request, growth: 0, context);
        return LeaseRevokeResponse.Parser.ParseFrom(reply.Span);
    }

    /// <inheritdoc/>
    public override async Task LeaseKeepAlive(
        IAsyncStreamReader<LeaseKeepAliveRequest> requestStream,
        IServerStreamWriter<LeaseKeepAliveResponse> responseStream,
        ServerCallContext context)
    {
        while (await requestStream.MoveNext(context.CancellationToken))
        {
            long id = requestStream.Current.ID;
            await PermitAsync(context, (gate, caller) => gate.JudgeLeaseWrite(id, caller));
            (EtcdError? error, LeaseKeepAliveResponse? response) = await leader.RenewAsync(id, context.CancellationToken);
            await responseStream.WriteAsync(error is null ? response! : throw error.ToException(), context.CancellationToken);
        }
    }

    /// <inheritdoc/>
    public override async Task<LeaseTimeToLiveResponse> LeaseTimeToLive(LeaseTimeToLiveRequest request, ServerCallContext context)
    {
        if (!request.Keys)
        {
            await authenticator.RequireCallerAsync(context);
        }

        ulong? judged = request.Keys ? await PermitAsync(context, (gate, caller) => gate.JudgeLeaseRead(request.ID, caller)) : null;
        (EtcdError? error, LeaseTimeToLiveResponse? response) = await leader.TimesAsync(request, context.CancellationToken);
        if (error is null && judged is not null && judged != shared.Replica.Applier.Auth.Revision)
        {
            // Permissions changed during the call, so the check of the lease's keys is stale.
            error = EtcdError.AuthOldRevision;
        }

        return error is null ? response! : throw error.ToException();
    }

    /// <inheritdoc/>
    public override async Task<LeaseLeasesResponse> LeaseLeases(LeaseLeasesRequest request, ServerCallContext context)
    {
        EtcdError.ThrowIfAny(await replica.ReadBarrierAsync(context.CancellationToken));
        await PermitAsync(context,
            (gate, caller) => shared.Store.Leases.All().Select(l => gate.JudgeLeaseRead(l.Id, caller))
                .FirstOrDefault(static e => e is not null));
        return shared.Reading(() =>
        {
            LeaseLeasesResponse response = new() { Header = shared.Header.ToMessage(shared.Store.Revision) };
            response.Leases.AddRange(shared.Store.Leases.All().Select(static l => new LeaseStatus { ID = l.Id }));
            return response;
        });
    }

    /// <summary>
    /// Throws unless the call has a user who passes the check. Returns the auth revision of the check; null if authentication is disabled.
    /// </summary>
    private async Task<ulong?> PermitAsync(ServerCallContext context, Func<AuthGate, Caller, EtcdError?> judge)
    {
        if (!authenticator.Enabled)
        {
            return null;
        }

        Caller caller = await authenticator.IdentifyAsync(context);
        (EtcdError? refusal, ulong revision) = shared.Reading(
            () => (caller.IsNobody ? EtcdError.UserEmpty : judge(shared.Replica.Applier.Gate, caller),
                shared.Replica.Applier.Auth.Revision));
        return refusal is null ? revision : throw refusal.ToException();
    }
}

/// <summary>Generates positive random lease IDs for grant requests that do not specify one.</summary>
public sealed class LeaseIds(Prng prng)
{
    private readonly Lock _lock = new(); // Guards the generator.

    /// <summary>Returns a new positive lease ID. Thread-safe.</summary>
    public long Next()
    {
        lock (_lock)
        {
            return (long)(prng.NextUInt64() & long.MaxValue) | 1;
        }
    }
}
