using System.Text;
using System.Text.Json.Nodes;
using Grpc.Core;
using Kapell.Consul.Access;
using Kapell.Consul.Api;
using Kapell.Consul.Http;
using Kapell.Consul.Replication;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;
using Kapell.Etcd.Client.Members;
using StoreMember = Kapell.Etcd.Protocol.Member;

namespace Kapell.Consul.Cluster;

/// <summary>A server's routes for membership: agents join, report that they live, and leave. The store itself keeps its voters.</summary>
internal sealed class MemberRoutes(ServerApi api, IdentityFile identity, Greeter greeter, TimeProvider time)
{
    private const int RemovalAttempts = 10;
    private static readonly TimeSpan RemovalPause = TimeSpan.FromSeconds(1);

    public void Add()
    {
        api.Routes.Add("PUT kapell/join", (call, _, _) => JoinAsync(call));
        api.Routes.Add("PUT kapell/heartbeat", (call, _, _) => HeartbeatAsync(call));
        api.Routes.Add("PUT kapell/leave", (call, _, _) => RemoveAsync(Messages.Read<Member>(call.Body).Name, (member, _) =>
            member.ID == Messages.Read<Member>(call.Body).ID && (member.StorePort == 0 || call.IsServerOf(api.Datacenter)) ? true
                : throw ConsulException.Denied()));
        api.Routes.Add("PUT kapell/force-leave/", (call, name, _) => RemoveAsync(name, (member, state) =>
            api.Tokens.Resolve(state, call.Token).CanWrite(Resource.Operator) ? member.Status != MemberStatus.Alive
                : throw ConsulException.Denied()));
        api.AddLookup("GET kapell/members", (_, _, view) =>
            Messages.ToReply<Member[]>([.. view.Store.Members().Where(m => view.Rights.CanRead(Resource.Node, m.Name))]));
        api.Routes.Add("GET status/leader",
            (_, _) => api.Replica is { Status.IsLearner: true } ? Reply.Misdirected : Reply.Of(LeaderAddress()));
        api.Routes.Add("GET status/peers", async (_, _, _) => api.Replica is { Status.IsLearner: true } ? Reply.Misdirected
            : Reply.Of(Json.Array((await MembersOrNoneAsync()).Where(static m => !m.IsLearner).Select(AddressOf))));
        api.Routes.Add("GET operator/raft/configuration", (call, _, _) => ConfigurationAsync(call));
    }

    private static string AddressOf(StoreMember member) => member.PeerURLs[0].Split("://")[1];

    private static async Task<T> CallStoreAsync<T>(Replica replica, Func<ClusterAccess, IReadOnlyList<StoreMember>, Task<T>> change,
        bool isCurrent = true)
    {
        try
        {
            return await change(replica.Members, await replica.Members.MembersAsync(isCurrent, CancellationToken.None));
        }
        catch (RpcException e)
        {
            throw new ConsulException($"the store's membership cannot be read or changed: {e.Status.Detail}");
        }
    }

    private static async Task<Reply> RemoveServerAsync(ClusterAccess store, IReadOnlyList<StoreMember> members, Member leaving)
    {
        // The last server stays a member, or its data would be nobody's.
        if (members.FirstOrDefault(m => m.Name == leaving.StoreMember) is { } member
            && members.Where(m => m != member && m.Name.Length > 0).ToArray() is [_, ..] others)
        {
            // Of two servers only one votes, and it hands its vote over.
            if (others.All(static m => m.IsLearner))
            {
                IReadOnlySet<ulong> alive = await store.AliveAsync(others, CancellationToken.None);
                await store.PromoteAsync(Array.Find(others, m => alive.Contains(m.ID))?.ID
                    ?? throw new ConsulException($"{leaving.Name} is the only voter, and no other server answers"), CancellationToken.None);
            }

            await store.RemoveAsync(member.ID, CancellationToken.None);
        }

        return Reply.Empty;
    }

    private string LeaderAddress() => api.Replica is { KnowsLeader: true } replica && replica.Holder.Current?.State[Keys.Leader] is { } row
        ? Encoding.UTF8.GetString(row.Content.Span) : "";

    private async Task<IReadOnlyList<StoreMember>> MembersOrNoneAsync() =>
        api.Replica is { Status: not null } replica
            ? await CallStoreAsync(replica, static (_, members) => Task.FromResult(members), isCurrent: false) : [];

    private async ValueTask<Reply> ConfigurationAsync(Call call)
    {
        if (!await api.IsReadableAsync(call) || api.ViewFor(call) is not { } view)
        {
            return Reply.Misdirected;
        }

        view.Rights.DemandRead(Resource.Operator);
        return Reply.Of(new JsonObject
        {
            ["Servers"] = Json.Array(
                from member in await MembersOrNoneAsync()
                let agent = view.Store.Members().FirstOrDefault(m => m.StoreMember.Length > 0 && m.StoreMember == member.Name)
                select new JsonObject
                {
                    ["ID"] = agent?.ID ?? member.Name,
                    ["Node"] = agent?.Name ?? "(unknown)",
                    ["Address"] = AddressOf(member),
                    ["Leader"] = member.ID == api.Replica?.Status?.Leader,
                    ["ProtocolVersion"] = "3",
                    ["Voter"] = !member.IsLearner,
                }),
            ["Index"] = 0,
        });
    }

    private async ValueTask<Reply> JoinAsync(Call call)
    {
        greeter.Answer(call);
        Member joiner = Messages.Read<Hello>(call.Body).Self;
        if (joiner.StorePort == 0 || !call.IsServerOf(api.Datacenter))
        {
            throw ConsulException.Denied();
        }

        string url = greeter.PeerUrl(joiner);
        if (identity.Current.Plan is { IsFounder: true } founding && founding.Members.Split(',').Contains($"{joiner.StoreMember}={url}"))
        {
            return Messages.ToReply(founding);
        }

        if (api.Replica is not { Term: not null, Holder.Current.State: { } state } replica || identity.Current.Plan is not { } plan)
        {
            return Reply.Misdirected;
        }

        // A member with the joiner's address, or a failed one with its name, is the same machine before it lost its disk.
        Member? former = state.Get<Member>(Keys.Member(joiner.Name));
        if (former is { Status: MemberStatus.Alive } && former.Endpoint != joiner.Endpoint)
        {
            throw new ConsulException($"the node name {joiner.Name} belongs to the live agent at {former.Endpoint}", 409);
        }

        return await CallStoreAsync(replica, async (store, members) =>
        {
            bool isAdded = members.Any(m => m.PeerURLs.Contains(url) && m is { IsLearner: true, ClientURLs.Count: 0 });
            StoreMember[] lost = [.. members.Where(
                m => m.PeerURLs.Contains(url) ? !isAdded : m.Name.Length > 0 && m.Name == former?.StoreMember)];
            foreach (StoreMember member in lost)
            {
                await store.RemoveAsync(
                    member.ID != replica.Status?.Member ? member.ID : throw new ConsulException($"{url} is the leader's address", 409),
                    CancellationToken.None);
            }

            if (!isAdded)
            {
                await store.AddLearnerAsync([url], 0, CancellationToken.None);
            }

            IEnumerable<string> others = members.Except(lost).Where(m => !m.PeerURLs.Contains(url))
                .Select(static m => $"{m.ID:x}={m.PeerURLs[0]}");
            return Messages.ToReply(
                plan with { Members = string.Join(',', others.Append($"{joiner.StoreMember}={url}")), IsFounder = false });
        });
    }

    private async ValueTask<Reply> HeartbeatAsync(Call call)
    {
        Member member = Messages.Read<Member>(call.Body) with { Status = MemberStatus.Alive };
        if (api.Replica is not { Term: not null, Holder.Current: { } mirror } replica)
        {
            return Reply.Misdirected;
        }

        Member? known = mirror.State.Get<Member>(Keys.Member(member.Name));
        string? fault = call["datacenter"] != api.Datacenter || (call["store"] is { Length: > 0 } id && id != identity.Current.Plan?.Id)
            ? "the agent belongs to another data centre"
            : (member.StorePort > 0 || known is { StorePort: > 0, Status: not MemberStatus.Left }) && !call.IsServerOf(api.Datacenter)
            ? $"the certificate of {member.Name} is not a server's"
            : known is { Status: MemberStatus.Alive } && known.ID != member.ID && known.Endpoint != member.Endpoint
            ? $"the node name {member.Name} belongs to the live agent at {known.Endpoint}" : null;
        if (fault is not null)
        {
            throw new ConsulException(fault, 409);
        }

        if (member.StorePort > 0 && (known != member || member == identity.Self) && !await FollowAddressAsync(replica, member))
        {
            return Reply.Misdirected;
        }

        return await api.WriteAsync(draft =>
        {
            draft.SetMember(member, api.Datacenter);
            draft.Renewed.Add(Keys.Member(member.Name));
            return Messages.ToReply(new HeartbeatAnswer(draft.State.Servers(), api.Tokens.IsEnabled,
                $"{mirror.Head.Generation} {draft.State[Keys.Node(member.Name)]!.CreateIndex}"));
        });
    }

    /// <summary>Tells the store of a server's new address.</summary>
    /// <returns>False if the server is no member, or has not published its name yet.</returns>
    private Task<bool> FollowAddressAsync(Replica replica, Member server) => CallStoreAsync(replica, async (store, members) =>
    {
        StoreMember? member = members.FirstOrDefault(m => m.Name == server.StoreMember);
        if (member is not null && !member.PeerURLs.Contains(greeter.PeerUrl(server)))
        {
            await store.UpdateAsync(member.ID, [greeter.PeerUrl(server)], CancellationToken.None);
        }

        return member is not null;
    });

    /// <param name="isWanted">False leaves the agent as it is. It may refuse the caller.</param>
    private async ValueTask<Reply> RemoveAsync(string name, Func<Member, State, bool> isWanted)
    {
        Member? leaving = null;
        Reply reply = await api.WriteAsync(draft =>
        {
            Member member = draft.State.Get<Member>(Keys.Member(name))
                ?? throw new ConsulException($"agent: No node found with name '{name}'");
            if (isWanted(member, draft.State))
            {
                draft.SetMember((leaving = member) with { Status = MemberStatus.Left }, api.Datacenter);
            }

            return Reply.Empty;
        });
        for (int attempt = 1; reply.Status == 200 && leaving is { StorePort: > 0 } && api.Replica is { } replica; attempt++)
        {
            try
            {
                return await CallStoreAsync(replica, (store, members) => RemoveServerAsync(store, members, leaving));
            }
            catch (ConsulException) when (attempt < RemovalAttempts)
            {
                // The store refuses a removal until the other members have been connected for five seconds.
                await Task.Delay(RemovalPause, time);
            }
        }

        return reply;
    }
}
