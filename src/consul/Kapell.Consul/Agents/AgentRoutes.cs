using System.Globalization;
using System.Text.Json.Nodes;
using Kapell.Consul.Access;
using Kapell.Consul.Api;
using Kapell.Consul.Cluster;
using Kapell.Consul.Http;
using Kapell.Consul.Membership;
using Kapell.Consul.Replication;
using Kapell.Consul.Settings;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;

namespace Kapell.Consul.Agents;

/// <summary>The routes below <c>/v1/agent</c> for the agent itself and its membership.</summary>
/// <param name="api">Null on a client.</param>
internal sealed class AgentRoutes(
    AgentSettings settings, IdentityFile identity, Greeter greeter, ServerPool servers, AgentRights tokens, Presence presence,
    LocalState local, AgentTls tls, AgentMetrics metrics, ServerApi? api, Pilot? pilot, TimeProvider time)
{
    public void AddTo(Router routes, Func<Call, Reply> monitor, Action reload, Func<Task<Reply>> leave)
    {
        void Add(string route, Func<Call, string, Task<Reply>> answer) => routes.Add(route, async (call, name, _) =>
        {
            Rights rights = await tokens.OfAsync(call);
            return (call.Method == "GET" ? rights.CanRead(Resource.Agent, settings.Node) : rights.CanWrite(Resource.Agent, settings.Node))
                ? await answer(call, name) : throw ConsulException.Denied();
        });

        Add("GET agent/self", async (_, _) => Reply.Of(Self(pilot is null ? null : await pilot.ObserveAsync())));
        Add("GET agent/metrics", (call, _) => metrics.AnswerAsync(call));
        Add("GET agent/monitor", (call, _) => Task.FromResult(monitor(call)));
        Add("PUT agent/join/", JoinAsync);
        Add("PUT agent/token/", SetTokenAsync);
        Add("PUT agent/reload", (_, _) =>
        {
            reload();
            return presence.SettleAsync();
        });
        Add("PUT agent/leave", (_, _) => leave());
        routes.Add("GET agent/host", async (call, _, _) =>
        {
            (await tokens.OfAsync(call)).DemandRead(Resource.Operator);
            return Reply.Of(HostReport.Collect(time.GetUtcNow()));
        });
        routes.Add("GET agent/members", (call, _, _) => MembersAsync(call));
        routes.Add("PUT agent/force-leave/", (call, name, _) => ForceLeaveAsync(call, name));
    }

    private ValueTask<Reply> AskAsync(Call call, string method, string route) =>
        servers.SendAsync(new Call(method, "kapell/" + route) { Token = call.Token }, ServerPool.HoldDefault, CancellationToken.None);

    private JsonObject Show(Member member, string datacenter, string suffix = "") => new()
    {
        ["Name"] = member.Name + suffix,
        ["Addr"] = member.Address,
        ["Port"] = member.Port,
        ["Tags"] = Json.Object([("acls", tokens.HasAcls ? "1" : "0"), ("build", MemberTable.Version + ":kapell"), ("dc", datacenter),
            ("id", member.ID),
            ("role", member.StorePort > 0 ? "consul" : "node"), ("segment", ""), ("vsn", "2"), ("vsn_max", "3"), ("vsn_min", "2"),
            .. member.ID == identity.Self.ID && settings.Expect == 1 ? ((string, JsonNode?)[])[("bootstrap", "1")] : [],
            .. member.StorePort > 0 ? ((string, JsonNode?)[])[("port", member.StorePort.ToString(CultureInfo.InvariantCulture)),
                ("raft_vsn", "3")] : []]),
        ["Status"] = (int)member.Status,
        ["ProtocolMin"] = 1,
        ["ProtocolMax"] = 5,
        ["ProtocolCur"] = 2,
        ["DelegateMin"] = 2,
        ["DelegateMax"] = 5,
        ["DelegateCur"] = 4,
    };

    private JsonObject Self(Facts? facts) => new()
    {
        ["Config"] = new JsonObject
        {
            ["Datacenter"] = settings.Datacenter,
            ["NodeName"] = settings.Node,
            ["NodeID"] = identity.Self.ID,
            ["Revision"] = "kapell",
            ["Server"] = settings.IsServer,
            ["Version"] = MemberTable.Version,
        },
        ["DebugConfig"] = new JsonObject
        {
            ["Datacenter"] = settings.Datacenter,
            ["NodeName"] = settings.Node,
            ["ServerMode"] = settings.IsServer,
            ["DevMode"] = settings.IsDev,
            ["AdvertiseAddrLAN"] = identity.Self.Address,
            ["HTTPPort"] = settings.HttpPort,
            ["HTTPSPort"] = settings.HttpsPort,
            ["DNSPort"] = settings.DnsPort,
            ["DNSDomain"] = settings.Domain + ".",
            ["ACLsEnabled"] = tokens.HasAcls,
            ["ConnectEnabled"] = settings.Connect,
            ["GRPCPort"] = -1,
            ["DNSAddrs"] = Json.Array(settings.DnsListeners.Select(static address => $"udp://{address}")),
        },
        ["Coord"] = CoordinateRoutes.Origin(),
        ["Member"] = Show(identity.Self, settings.Datacenter),
        ["Stats"] = Stats(facts),
        ["Meta"] = Json.Object(settings.Meta),
    };

    private JsonObject Stats(Facts? facts)
    {
        static JsonObject Texts(params (string Name, object Value)[] values) =>
            Json.Object(values.Select(static v => (v.Name, (JsonNode?)(v.Value is bool ? $"{v.Value}".ToLowerInvariant() : $"{v.Value}"))));
        Replica? replica = api?.Replica;
        JsonObject stats = new()
        {
            ["agent"] = Texts(("checks", local.Checks.Length), ("services", local.Services.Length)),
            ["build"] = Texts(("revision", "kapell"), ("version", MemberTable.Version)),
            ["consul"] = Texts(("acl", tokens.HasAcls ? "enabled" : "disabled"), ("bootstrap", settings.Expect == 1),
                ("known_servers", identity.Current.Servers.Length), ("leader", replica?.Term is not null),
                ("leader_addr", OperatorRoutes.LeaderAddress(replica)), ("server", settings.IsServer)),
            ["raft"] = new JsonObject(),
            ["serf_lan"] = Texts(("encrypted", tls.HasKey)),
        };
        if (replica?.Status is { } raft)
        {
            string role = raft.Leader == raft.Member ? "Leader" : "Follower";
            stats["raft"] = Texts(("id", raft.Member), ("leader_id", raft.Leader), ("term", raft.Term), ("commit_index", raft.LogIndex),
                ("applied_index", raft.AppliedIndex), ("last_log_index", facts?.Store.LastIndex ?? raft.LogIndex),
                ("num_peers", facts?.Voters.Count(m => m.Id != raft.Member) ?? 0), ("revision", raft.Revision),
                ("state", raft.IsLearner ? "Learner" : role));
        }

        return stats;
    }

    private async ValueTask<Reply> MembersAsync(Call call)
    {
        Rights rights = await tokens.OfAsync(call);
        Func<JsonNode?, bool> filter = Filter.Compile(call["filter"], ["Name", "Addr", "Port", "Tags.*", "Status"]);
        Datacenter[] pools = call.Has("wan") ? Messages.Read<Datacenter[]>((await AskAsync(call, "GET", "datacenters")).Checked().Body)
            : [new(settings.Datacenter, await LanMembersAsync(call))];
        return Reply.Of(Json.Array(
            from pool in pools
            from member in pool.Servers
            where rights.CanRead(Resource.Node, member.Name)
            let shown = Show(presence.Observed(member), pool.Name, call.Has("wan") ? "." + pool.Name : "")
            where filter(shown)
            select shown));
    }

    private async Task<Member[]> LanMembersAsync(Call call)
    {
        if (api?.Replica?.Holder.Current?.State is { } state && state[Keys.Member(settings.Node)] is not null)
        {
            return [.. state.Members()];
        }

        // An agent that has not joined yet knows only itself.
        return presence.Registered.IsCompleted ? Messages.Read<Member[]>((await AskAsync(call, "GET", "members?stale")).Checked().Body)
            : [identity.Self];
    }

    private ValueTask<Reply> ForceLeaveAsync(Call call, string name)
    {
        string[] switches = ["prune", "wan"];
        return AskAsync(call, "PUT", $"force-leave/{Uri.EscapeDataString(name)}?{string.Join('&', switches.Where(call.Has))}");
    }

    private async Task<Reply> JoinAsync(Call call, string address)
    {
        string endpoint;
        try
        {
            endpoint = Addresses.EndpointOf(address, call.Has("wan") ? AgentSettings.WanPortDefault : AgentSettings.AgentPortDefault);
        }
        catch (FormatException e)
        {
            throw ConsulException.BadRequest(e.Message);
        }

        if (call.Has("wan"))
        {
            return settings.IsServer
                ? (await AskAsync(call, "PUT", "join-wan/" + Uri.EscapeDataString(endpoint))).Checked() with
                {
                    ContentType = null,
                    Body = []
                }
                : throw new ConsulException("Must be a server to join WAN cluster");
        }

        await greeter.JoinAsync([endpoint], CancellationToken.None);
        if (!settings.IsServer && identity.Current.Servers.Length > 0 && await presence.ReportAsync(CancellationToken.None))
        {
            await presence.SettleAsync();
        }

        return Reply.Empty;
    }

    private Task<Reply> SetTokenAsync(Call call, string kind)
    {
        // A client may need its token before it can learn that the servers have ACLs.
        if (!tokens.HasAcls && (settings.IsServer || presence.Registered.IsCompleted))
        {
            throw new ConsulException("ACL support disabled", 401);
        }

        // The agent checks no caller until it knows of ACLs, so anyone could set a recovery token and keep its rights.
        if (!tokens.HasAcls && kind is "agent_recovery" or "agent_master" or "acl_agent_master_token")
        {
            throw new ConsulException("ACL support disabled; set acl.enabled on this agent before its recovery token", 401);
        }

        tokens.Own.Set(kind, call.Read(static fields => fields.Text("Token")));
        presence.Repair();
        return presence.SettleAsync();
    }
}
