using System.Globalization;
using System.Text.Json.Nodes;
using Kapell.Consul.Access;
using Kapell.Consul.Api;
using Kapell.Consul.Cluster;
using Kapell.Consul.Http;
using Kapell.Consul.Replication;
using Kapell.Consul.Settings;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;

namespace Kapell.Consul.Agents;

/// <summary>The routes below <c>/v1/agent</c> for the agent itself and its membership.</summary>
/// <param name="api">Null on a client.</param>
internal sealed class AgentRoutes(
    AgentSettings settings, IdentityFile identity, Greeter greeter, ServerPool servers, AgentRights tokens, Presence presence,
    ServerApi? api,
    Waiters waiters, TimeProvider time)
{
    public void AddTo(Router routes, Action reload, Func<Task<Reply>> leave)
    {
        void Add(string route, Func<Call, string, Task<Reply>> answer) => routes.Add(route, async (call, name, _) =>
        {
            Rights rights = await tokens.OfAsync(call);
            return (call.Method == "GET" ? rights.CanRead(Resource.Agent, settings.Node) : rights.CanWrite(Resource.Agent, settings.Node))
                ? await answer(call, name) : throw ConsulException.Denied();
        });

        Add("GET agent/self", (_, _) => Task.FromResult(Reply.Of(Self())));
        Add("GET agent/metrics", (_, _) => Task.FromResult(Reply.Of(Metrics())));
        Add("PUT agent/join/", JoinAsync);
        Add("PUT agent/token/", SetTokenAsync);
        Add("PUT agent/reload", (_, _) =>
        {
            reload();
            return presence.SettleAsync();
        });
        Add("PUT agent/leave", (_, _) => leave());
        routes.Add("GET agent/members", (call, _, _) => MembersAsync(call));
        routes.Add("PUT agent/force-leave/", (call, name, _) => AskAsync(call, "PUT", "force-leave/" + Uri.EscapeDataString(name)));
    }

    private ValueTask<Reply> AskAsync(Call call, string method, string route, TimeSpan? hold = null) =>
        servers.SendAsync(new Call(method, "kapell/" + route) { Token = call.Token }, hold ?? ServerPool.HoldDefault,
            CancellationToken.None);

    private JsonObject Show(Member member, string datacenter, string suffix = "") => new()
    {
        ["Name"] = member.Name + suffix,
        ["Addr"] = member.Address,
        ["Port"] = member.Port,
        ["Tags"] = Json.Object([("acls", tokens.HasAcls ? "1" : "0"), ("build", MemberTable.Version + ":kapell"), ("dc", datacenter),
            ("id", member.ID),
            ("role", member.StorePort > 0 ? "consul" : "node"), ("segment", ""), ("vsn", "2"), ("vsn_max", "3"), ("vsn_min", "2"),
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

    private JsonObject Self() => new()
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
            ["ConnectEnabled"] = false,
            ["GRPCPort"] = -1,
            ["DNSAddrs"] = Json.Array(
                settings.DnsPort < 0 ? [] : settings.Clients.Select(a => $"udp://{new System.Net.IPEndPoint(a, settings.DnsPort)}")),
        },
        ["Coord"] = CatalogReads.Origin(),
        ["Member"] = Show(identity.Self, settings.Datacenter),
        ["Stats"] = new JsonObject
        {
            ["consul"] = Json.Object([("acl", tokens.HasAcls ? "enabled" : "disabled"), ("server", settings.IsServer ? "true" : "false"),
                ("leader", api?.Replica?.Term is null ? "false" : "true")]),
            ["raft"] = api?.Replica?.Status is not { } raft ? new JsonObject()
                : Json.Object([("id", $"{raft.Member}"), ("leader_id", $"{raft.Leader}"),
                ("term", $"{raft.Term}"), ("commit_index", $"{raft.LogIndex}"), ("applied_index", $"{raft.AppliedIndex}"),
                ("revision", $"{raft.Revision}"),
                ("state", raft.IsLearner ? "Learner" : raft.Leader == raft.Member ? "Leader" : "Follower")]),
        },
        ["Meta"] = Json.Object(settings.Meta),
    };

    private JsonObject Metrics() => new()
    {
        ["Timestamp"] = time.GetUtcNow().ToString("yyyy-MM-dd HH:mm:ss '+0000 UTC'", CultureInfo.InvariantCulture),
        ["Gauges"] = Json.Array(new (string Name, double Value)[]
        {
            ("consul.runtime.alloc_bytes", GC.GetTotalMemory(forceFullCollection: false)), ("consul.rpc.queries_blocking", waiters.Count),
            ("consul.raft.applied_index", api?.Replica?.Status?.AppliedIndex ?? 0),
            ("consul.server.isLeader", api?.Replica?.Term is null ? 0 : 1),
        }.Select(static g => new JsonObject { ["Name"] = g.Name, ["Value"] = g.Value, ["Labels"] = new JsonObject() })),
        ["Points"] = new JsonArray(),
        ["Counters"] = new JsonArray(),
        ["Samples"] = new JsonArray(),
    };

    private async ValueTask<Reply> MembersAsync(Call call)
    {
        Rights rights = await tokens.OfAsync(call);
        if (call.Has("wan"))
        {
            return Reply.Of(Json.Array(
                from datacenter in Messages.Read<Datacenter[]>((await AskAsync(call, "GET", "datacenters")).Checked().Body)
                from server in datacenter.Servers
                where rights.CanRead(Resource.Node, server.Name)
                select Show(server, datacenter.Name, "." + datacenter.Name)));
        }

        // An agent that has not joined yet knows only itself.
        Member[] members = !presence.Registered.IsCompleted ? [identity.Self]
            : Messages.Read<Member[]>((await AskAsync(call, "GET", "members?stale")).Checked().Body);
        return Reply.Of(Json.Array(members.Where(m => rights.CanRead(Resource.Node, m.Name)).Select(m => Show(m, settings.Datacenter))));
    }

    private async Task<Reply> JoinAsync(Call call, string address)
    {
        string endpoint;
        try
        {
            endpoint = AgentSettings.EndpointOf(address, call.Has("wan") ? 8302 : 8301);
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

        await greeter.GreetAsync(endpoint, CancellationToken.None);
        if (!settings.IsServer && identity.Current.Servers.Length > 0 && await presence.ReportAsync(CancellationToken.None))
        {
            await presence.SettleAsync();
        }

        return Reply.Empty;
    }

    private Task<Reply> SetTokenAsync(Call call, string kind)
    {
        string token = call.Read(static fields => fields.Text("Token"));
        _ = kind switch
        {
            "default" or "acl_token" => tokens.DefaultToken = token,
            "agent" or "acl_agent_token" => tokens.AgentToken = token,
            _ => throw new ConsulException($"Token \"{kind}\" is unknown", 404),
        };
        return presence.RepairAsync();
    }
}
