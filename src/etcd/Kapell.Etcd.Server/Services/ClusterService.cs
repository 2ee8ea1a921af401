using Grpc.Core;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Rpc;
using Kapell.Etcd.Server.Authentication;
using Kapell.Etcd.Server.Peers;
using Kapell.Raft;
using Kapell.Transport;

namespace Kapell.Etcd.Server.Services;

/// <summary>The Cluster gRPC service: lists, adds, removes, updates and promotes members.</summary>
/// <remarks>etcd: server/etcdserver/api/v3rpc/member.go, server/etcdserver/server.go AddMember</remarks>
public sealed class ClusterService(
    ReplicaClient replica, SharedStore shared, Proposer proposer, LeaderCalls leader, MembershipRules rules, Authenticator authenticator)
    : Cluster.ClusterBase
{
    // Sent by `kapell member replace`: the hexadecimal ID of the dead voter.
    private const string ReplacesHeader = "kapell-replaces";

    /// <inheritdoc/>
    public override async Task<MemberListResponse> MemberList(MemberListRequest request, ServerCallContext context)
    {
        if (request.Linearizable)
        {
            EtcdError.ThrowIfAny(await replica.ReadBarrierAsync(context.CancellationToken));
        }

        await authenticator.RequireCallerAsync(context);
        return shared.Reading(() =>
        {
            // The header of this response has no revision, as in etcd.
            MemberListResponse response = new() { Header = shared.Header.ToMessage(0) };
            response.Members.AddRange(shared.Replica.Applier.Members.All);
            return response;
        });
    }

    /// <inheritdoc/>
    public override async Task<MemberAddResponse> MemberAdd(MemberAddRequest request, ServerCallContext context)
    {
        string[] urls = Urls(request.PeerURLs);
        await authenticator.RequireAdministratorAsync(context);
        Member member = new() { ID = rules.NewMemberId(urls), IsLearner = request.IsLearner };
        member.PeerURLs.AddRange(urls);
        ConfChangeKind kind = request.IsLearner ? ConfChangeKind.AddLearner : ConfChangeKind.AddVoter;
        _ = HexId.TryParse(context.RequestHeaders.GetValue(ReplacesHeader), out ulong replaced);
        EtcdError.ThrowIfAny(rules.JudgeAdd(member, replaced));
        EtcdError.ThrowIfAny((await replica.ChangeMembershipAsync(kind, member.ID, member, context.CancellationToken)).Error);
        MemberAddResponse response = new() { Header = shared.Header.ToMessage(0), Member = member };
        response.Members.AddRange(Members());
        return response;
    }

    /// <inheritdoc/>
    public override async Task<MemberRemoveResponse> MemberRemove(MemberRemoveRequest request, ServerCallContext context)
    {
        await authenticator.RequireAdministratorAsync(context);
        EtcdError.ThrowIfAny(rules.JudgeRemove(request.ID));
        EtcdError.ThrowIfAny((await replica.ChangeMembershipAsync(ConfChangeKind.Remove, request.ID, null,
            context.CancellationToken)).Error);
        MemberRemoveResponse response = new() { Header = shared.Header.ToMessage(0) };
        response.Members.AddRange(Members());
        return response;
    }

    /// <inheritdoc/>
    public override async Task<MemberUpdateResponse> MemberUpdate(MemberUpdateRequest request, ServerCallContext context)
    {
        // Permissions and the member are checked first, as in etcd. etcd then accepts any URLs, even none; Kapell requires valid ones.
        await authenticator.RequireAdministratorAsync(context);
        EtcdError.ThrowIfAny(Members().Any(m => m.ID == request.ID) ? null : EtcdError.MemberNotFound);
        Member update = new() { ID = request.ID };
        update.PeerURLs.AddRange(Urls(request.PeerURLs));
        await proposer.ProposeAsync(CommandKind.MemberUpdate, update, growth: 0, context);
        MemberUpdateResponse response = new() { Header = shared.Header.ToMessage(0) };
        response.Members.AddRange(Members());
        return response;
    }

    /// <inheritdoc/>
    public override async Task<MemberPromoteResponse> MemberPromote(MemberPromoteRequest request, ServerCallContext context)
    {
        await authenticator.RequireAdministratorAsync(context);
        (EtcdError? error, MemberPromoteResponse? reply) = await leader.PromoteAsync(request.ID, context.CancellationToken);
        EtcdError.ThrowIfAny(error);
        return reply!;
    }

    private Member[] Members() => shared.Reading(() => shared.Replica.Applier.Members.All.ToArray());

    private static string[] Urls(IEnumerable<string> given)
    {
        string[] urls = [.. given.Order(StringComparer.Ordinal)];
        bool good = urls.Length > 0 && urls.All(static u => ListenAddress.WrongWith(u) is null);
        return good ? urls : throw EtcdError.MemberBadUrls.ToException();
    }
}
