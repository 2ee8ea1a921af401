using System.Globalization;
using System.Web;
using Google.Protobuf;
using Grpc.Core;
using Kapell.Etcd.Protocol;

namespace Kapell.Etcd.Client.Members;

/// <summary>
/// Calls etcd's membership API on any endpoint that answers. Add, promote and remove are sent only once: the member list shows whether an
/// unanswered change was applied.
/// </summary>
internal sealed class ClusterAccess : IDisposable
{
    private static readonly TimeSpan ProbeTimeout = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan HashTimeout = TimeSpan.FromMinutes(5), TransferWait = TimeSpan.FromMilliseconds(300);
    private readonly EtcdClientOptions _options;
    private readonly EtcdConnections _connections;
    private readonly TimeProvider _time;
    private readonly Metadata _token = [];

    public ClusterAccess(EtcdClientOptions options, TimeProvider time) =>
        (_options, _connections, _time) = (options, new EtcdConnections(options), time);

    /// <summary>Authenticates as an etcd user for all further calls.</summary>
    public async Task LogInAsync(string user, string password, CancellationToken cancellation)
    {
        AuthenticateResponse response = await AskAsync(
            (channel, call) => new Auth.AuthClient(channel).AuthenticateAsync(new AuthenticateRequest { Name = user, Password = password },
                call), cancellation).ConfigureAwait(false);
        _token.Add("token", response.Token);
    }

    public Task<IReadOnlyList<Member>> MembersAsync(CancellationToken cancellation) => MembersAsync(isLinearizable: true, cancellation);

    public async Task<IReadOnlyList<Member>> MembersAsync(bool isLinearizable, CancellationToken cancellation) => (await AskAsync(
        (channel, call) => new Cluster.ClusterClient(channel).MemberListAsync(new MemberListRequest { Linearizable = isLinearizable },
            call),
        cancellation).ConfigureAwait(false)).Members;

    public async Task<EtcdStatus> StatusAsync(CancellationToken cancellation) => EtcdStatus.Of(await AskAsync(
        static (channel, call) => new Maintenance.MaintenanceClient(channel).StatusAsync(new StatusRequest(), call), cancellation)
        .ConfigureAwait(false));

    /// <summary>Returns the ids of the members that answer on one of their client URLs.</summary>
    public async Task<IReadOnlySet<ulong>> AliveAsync(IReadOnlyList<Member> members, CancellationToken cancellation)
    {
        (ulong Id, bool Alive)[] probes = await Task.WhenAll(members.Select(async m => (m.ID, await AnswersAsync(m, cancellation)
            .ConfigureAwait(false)))).ConfigureAwait(false);
        return probes.Where(static p => p.Alive).Select(static p => p.Id).ToHashSet();
    }

    /// <param name="peerUrls">The peer URLs of the new member.</param>
    /// <param name="dead">The id of the voter being replaced. Kapell's store then admits the learner although that voter is down.</param>
    /// <param name="cancellation">Cancels the call.</param>
    public async Task<Member> AddLearnerAsync(IEnumerable<string> peerUrls, ulong dead, CancellationToken cancellation)
    {
        MemberAddRequest request = new() { IsLearner = true };
        request.PeerURLs.AddRange(peerUrls);
        return (await CallAsync((channel, call) => new Cluster.ClusterClient(channel).MemberAddAsync(request, Replacing(call, dead)),
            cancellation).ConfigureAwait(false)).Member;
    }

    private static CallOptions Replacing(CallOptions call, ulong dead)
    {
        Metadata headers = [];
        foreach (Metadata.Entry entry in call.Headers ?? [])
        {
            headers.Add(entry);
        }

        headers.Add("kapell-replaces", ReplacementPlan.Hex(dead));
        return call.WithHeaders(headers);
    }

    public async Task PromoteAsync(ulong id, CancellationToken cancellation) => await CallAsync(
        (channel, call) => new Cluster.ClusterClient(channel).MemberPromoteAsync(new MemberPromoteRequest { ID = id }, call), cancellation)
        .ConfigureAwait(false);

    public async Task RemoveAsync(ulong id, CancellationToken cancellation) => await CallAsync(
        (channel, call) => new Cluster.ClusterClient(channel).MemberRemoveAsync(new MemberRemoveRequest { ID = id }, call), cancellation)
        .ConfigureAwait(false);

    public async Task UpdateAsync(ulong id, IEnumerable<string> peerUrls, CancellationToken cancellation)
    {
        MemberUpdateRequest request = new() { ID = id };
        request.PeerURLs.AddRange(peerUrls);
        await AskAsync((channel, call) => new Cluster.ClusterClient(channel).MemberUpdateAsync(request, call), cancellation)
            .ConfigureAwait(false);
    }

    public Task<HashKVResponse> HashAsync(long revision, CancellationToken cancellation) => CallAsync((channel, _) =>
        new Maintenance.MaintenanceClient(channel).HashKVAsync(new() { Revision = revision }, Options(HashTimeout, cancellation)),
        cancellation);

    /// <summary>Describes the users, roles and leases, one fact to a line. The member first applies all committed entries.</summary>
    /// <param name="withAuthStatus">False if a member runs etcd 3.4, most of whose releases cannot apply that request.</param>
    /// <param name="cancellation">Cancels the calls.</param>
    public async Task<HashSet<string>> DescribeAsync(bool withAuthStatus, CancellationToken cancellation)
    {
        Task<T> Ask<T>(Func<Auth.AuthClient, CallOptions, AsyncUnaryCall<T>> ask) =>
            AskAsync((channel, call) => ask(new Auth.AuthClient(channel), call), cancellation);

        HashSet<string> facts = [];
        AuthUserListResponse users = await Ask(static (auth, call) => auth.UserListAsync(new(), call)).ConfigureAwait(false);
        foreach (string name in users.Users)
        {
            AuthUserGetResponse user = await Ask((auth, call) => auth.UserGetAsync(new() { Name = name }, call)).ConfigureAwait(false);
            facts.Add($"user {name} with the roles [{string.Join(", ", user.Roles.Order(StringComparer.Ordinal))}]");
        }

        // The role root permits everything, and releases show it differently.
        AuthRoleListResponse roles = await Ask(static (auth, call) => auth.RoleListAsync(new(), call)).ConfigureAwait(false);
        foreach (string name in roles.Roles.Except(["root"]))
        {
            AuthRoleGetResponse role = await Ask((auth, call) => auth.RoleGetAsync(new() { Role = name }, call)).ConfigureAwait(false);
            facts.Add($"role {name}");
            facts.UnionWith(role.Perm.Select(p => $"role {name} with {p.PermType} on [{Show(p.Key)}, {Show(p.RangeEnd)})"));
        }

        if (withAuthStatus)
        {
            AuthStatusResponse status = await Ask(static (auth, call) => auth.AuthStatusAsync(new(), call)).ConfigureAwait(false);
            facts.Add($"authentication {(status.Enabled ? "on" : "off")} at revision {status.AuthRevision}");
        }

        LeaseLeasesResponse leases = await AskAsync(
            static (channel, call) => new Lease.LeaseClient(channel).LeaseLeasesAsync(new(), call), cancellation).ConfigureAwait(false);
        facts.UnionWith(leases.Leases.Select(static lease => $"lease {lease.ID:x}"));
        return facts;

        static string Show(ByteString key) => HttpUtility.UrlEncode(key.ToByteArray());
    }

    /// <summary>Asks the leader to hand over. The members' status shows whether it has.</summary>
    public async Task BeginTransferAsync(ulong successor, CancellationToken cancellation)
    {
        try
        {
            await CallAsync((channel, _) => new Maintenance.MaintenanceClient(channel)
                .MoveLeaderAsync(new() { TargetID = successor }, Options(TransferWait, cancellation)), cancellation).ConfigureAwait(false);
        }
        catch (RpcException e) when (e.StatusCode == StatusCode.DeadlineExceeded)
        {
            // etcd answers when it hears from its successor, and a Kapell leader sends it nothing.
        }
    }

    public void Dispose() => _connections.Dispose();

    /// <summary>Tries the endpoints in turn until one answers. Only for idempotent calls.</summary>
    private async Task<T> AskAsync<T>(Func<CallInvoker, CallOptions, AsyncUnaryCall<T>> call, CancellationToken cancellation)
    {
        List<string> failures = [];
        for (int left = _connections.Count; ; left--)
        {
            try
            {
                return await CallAsync(call, cancellation).ConfigureAwait(false);
            }
            catch (RpcException e) when (e.StatusCode is StatusCode.Unavailable or StatusCode.DeadlineExceeded)
            {
                failures.Add(e.Status.Detail);
                if (left <= 1)
                {
                    throw new RpcException(new Status(e.StatusCode, string.Join("; ", failures), e.Status.DebugException));
                }
            }
        }
    }

    private async Task<T> CallAsync<T>(Func<CallInvoker, CallOptions, AsyncUnaryCall<T>> call, CancellationToken cancellation)
    {
        EtcdConnections.Connection connection = _connections.Current;
        try
        {
            return await call(connection.Channel.CreateCallInvoker(), Options(_options.CallTimeout, cancellation)).ConfigureAwait(false);
        }
        catch (RpcException e) when (e.StatusCode is StatusCode.Unavailable or StatusCode.DeadlineExceeded)
        {
            _connections.LeaveFailed(connection);
            throw new RpcException(new Status(e.StatusCode, $"{connection.Channel.Target}: {ReasonOf(e.Status)}", e.Status.DebugException),
                e.Trailers);
        }
    }

    // gRPC's message for a refused connection names neither the endpoint nor the socket error, so use the root cause.
    private string ReasonOf(Status status) =>
        status.StatusCode == StatusCode.DeadlineExceeded && status.Detail.Length == 0
            ? string.Create(CultureInfo.InvariantCulture, $"no answer within {_options.CallTimeout.TotalSeconds:0.#} s")
        : status.DebugException?.GetBaseException() is { } cause ? cause.Message
        : status.Detail;

    private async Task<bool> AnswersAsync(Member member, CancellationToken cancellation)
    {
        foreach (string url in member.ClientURLs)
        {
            EtcdConnections.Connection connection = EtcdConnections.Connection.Open(url, _options);
            using var channel = connection.Channel;
            try
            {
                await new Maintenance.MaintenanceClient(channel).StatusAsync(new StatusRequest(), Options(ProbeTimeout, cancellation))
                    .ConfigureAwait(false);
                return true;
            }
            catch (RpcException e) when (e.StatusCode is StatusCode.Unauthenticated or StatusCode.PermissionDenied)
            {
                // An authentication error still proves that the member is alive.
                return true;
            }
            catch (RpcException) when (!cancellation.IsCancellationRequested)
            {
                continue;
            }
        }

        return false;
    }

    private CallOptions Options(TimeSpan timeout, CancellationToken cancellation) =>
        new(_token, (_time.GetUtcNow() + timeout).UtcDateTime, cancellation);
}
