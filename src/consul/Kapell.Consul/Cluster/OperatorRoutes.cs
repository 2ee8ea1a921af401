using System.Globalization;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Consul.Access;
using Kapell.Consul.Api;
using Kapell.Consul.Http;
using Kapell.Consul.Membership;
using Kapell.Consul.Replication;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;
using Kapell.Etcd.Server.Embedded;

namespace Kapell.Consul.Cluster;

/// <summary>The routes below <c>/v1/status</c>, <c>/v1/operator/raft</c> and <c>/v1/operator/autopilot</c>.</summary>
internal sealed class OperatorRoutes(ServerApi api, Pilot pilot)
{
    public static string LeaderAddress(Replica? replica) =>
        replica is { KnowsLeader: true } && replica.Holder.Current?.State[Keys.Leader] is { } row
            ? Encoding.UTF8.GetString(row.Content.Span) : "";

    public void Add()
    {
        api.Routes.Add("GET status/leader", (_, _) => Reply.Of(LeaderAddress(api.Replica)));
        api.Routes.Add("GET status/peers", async (_, _, _) =>
            Reply.Of(Json.Array(await pilot.ObserveAsync() is { } facts ? facts.Voters.Select(m => AddressOf(facts, m)) : [])));
        Add("GET operator/raft/configuration", pilot.ObserveAsync, static (_, facts) => new(Configuration(facts)));
        Add("DELETE operator/raft/peer", pilot.ObserveAsLeaderAsync, RemovePeerAsync);
        Add("POST operator/raft/transfer-leader", pilot.ObserveAsLeaderAsync, TransferAsync);
        Add("GET operator/autopilot/health", pilot.ObserveAsLeaderAsync, (_, facts) => new(Health(facts)));
        api.AddLookup("GET operator/autopilot/configuration", (_, _, view) => ShowSettings(view));
        api.AddWrite("PUT operator/autopilot/configuration", static (call, _) => PutSettings(call));
    }

    private static string AddressOf(Facts facts, MemberView member) => facts.AgentOf(member)?.StoreEndpoint ?? member.Url.Split("://")[1];

    private static string IdOf(Facts facts, MemberView member) => facts.AgentOf(member)?.ID ?? member.Name;

    private static Reply Configuration(Facts facts) => Reply.Of(new JsonObject
    {
        ["Servers"] = Json.Array(facts.Peers.Select(member => new JsonObject
        {
            ["ID"] = IdOf(facts, member),
            ["Node"] = facts.AgentOf(member)?.Name ?? "(unknown)",
            ["Address"] = AddressOf(facts, member),
            ["Leader"] = member.Id == facts.Store.Leader,
            ["ProtocolVersion"] = "3",
            ["Voter"] = member.Votes,
        })),
        ["Index"] = 0,
    });

    private static MemberView Named(Call call, Facts facts)
    {
        if (call.Has("id") == call.Has("address"))
        {
            throw ConsulException.BadRequest(call.Has("id") ? "Bad request: Must specify only one of ?id or ?address"
                : "Bad request: Must specify either ?id with the server's ID or ?address with IP:port of peer to remove");
        }

        string by = call.Has("id") ? "id" : "address";
        return facts.Peers.Where(m => IdOf(facts, m) == call["id"] || AddressOf(facts, m) == call["address"]).MinBy(static m => m.IsHeard)
            ?? throw new ConsulException($"{by} {GoQuote.Of(call[by]!)} was not found in the Raft configuration");
    }

    private static Func<Draft, Rights, Reply> PutSettings(Call call)
    {
        ulong expected = call.Unsigned("cas");
        AutopilotSettings settings = call.Read(static fields =>
        {
            // As in Consul, a field that the body leaves out becomes zero.
            fields.Skip("CreateIndex", "ModifyIndex");
            return new AutopilotSettings(false, default, 0, 0, default).With(fields) with
            {
                RedundancyZoneTag = fields.Text("RedundancyZoneTag"),
                DisableUpgradeMigration = fields.Switch("DisableUpgradeMigration"),
                UpgradeVersionTag = fields.Text("UpgradeVersionTag"),
            };
        });
        return (draft, rights) =>
        {
            rights.DemandWrite(Resource.Operator);
            if (call.Has("cas") && expected != (draft.State[Keys.Autopilot]?.ModifyIndex ?? 1))
            {
                return Reply.False;
            }

            draft.PutRecord(Keys.Autopilot, settings);
            return Reply.True;
        };
    }

    private void Add(string route, Func<Task<Facts?>> observe, Func<Call, Facts, ValueTask<Reply>> answer) =>
        api.Routes.Add(route, async (call, _, _) =>
        {
            if (!await api.IsReadableAsync(call) || api.ViewFor(call) is not { } view || await observe() is not { } facts)
            {
                return Reply.Misdirected;
            }

            view.Rights.DemandRead(Resource.Operator);
            if (call.Method != "GET")
            {
                view.Rights.DemandWrite(Resource.Operator);
            }

            return await answer(call, facts);
        });

    private Reply ShowSettings(View view)
    {
        view.Rights.DemandRead(Resource.Operator);
        AutopilotSettings settings = pilot.SettingsOf(view.Store);
        return Reply.Of(new JsonObject
        {
            ["CleanupDeadServers"] = settings.CleanupDeadServers,
            ["LastContactThreshold"] = GoDuration.Format(settings.LastContactThreshold),
            ["MaxTrailingLogs"] = settings.MaxTrailingLogs,
            ["MinQuorum"] = settings.MinQuorum,
            ["ServerStabilizationTime"] = GoDuration.Format(settings.ServerStabilizationTime),
            ["RedundancyZoneTag"] = settings.RedundancyZoneTag,
            ["DisableUpgradeMigration"] = settings.DisableUpgradeMigration,
            ["UpgradeVersionTag"] = settings.UpgradeVersionTag,
            ["CreateIndex"] = 1,
            ["ModifyIndex"] = view.Store[Keys.Autopilot]?.ModifyIndex ?? 1,
        });
    }

    private Reply Health(Facts facts)
    {
        bool isHealthy = facts.Peers.All(facts.IsHealthy);
        JsonArray servers = Json.Array(facts.Peers.Select(member => new JsonObject
        {
            ["ID"] = IdOf(facts, member),
            ["Name"] = facts.AgentOf(member)?.Name ?? "",
            ["Address"] = AddressOf(facts, member),
            ["SerfStatus"] = facts.AgentOf(member)?.Status.ToString().ToLowerInvariant() ?? "none",
            ["Version"] = MemberTable.Version,
            ["Leader"] = member.Id == facts.Store.Leader,
            ["LastContact"] = GoDuration.Format(member.Silence),
            ["LastTerm"] = member.Match > 0 ? facts.Store.LastTerm : 0,
            ["LastIndex"] = member.Match,
            ["Healthy"] = facts.IsHealthy(member),
            ["Voter"] = member.Votes,
            ["StableSince"] = pilot.StableSince(member.Id, facts.IsHealthy(member)).ToString("s", CultureInfo.InvariantCulture) + "Z",
        }));
        JsonObject json = new() { ["Healthy"] = isHealthy, ["FailureTolerance"] = facts.FailureTolerance, ["Servers"] = servers };
        return Reply.Of(json, isHealthy ? 200 : 429);
    }

    private async ValueTask<Reply> RemovePeerAsync(Call call, Facts facts)
    {
        MemberView peer = Named(call, facts);
        if (peer.Id == facts.Store.Self)
        {
            throw new ConsulException("the leader cannot be removed; use consul leave on it");
        }

        bool isRemoved = await pilot.DriveAsync(now => now.CanSpare(peer) ? new Remove(peer.Id) : null,
            now => now.Store.Members.All(m => m.Id != peer.Id), "the peer stays, because too few of the other servers answer");
        return isRemoved ? Reply.Empty : Reply.Misdirected;
    }

    private async ValueTask<Reply> TransferAsync(Call call, Facts facts)
    {
        MemberView? successor = call["id"] is { Length: > 0 } ? Named(call, facts) : Autopilot.Successor(facts);
        if (successor is not { Votes: true, IsHeard: true })
        {
            throw new ConsulException("cannot find peer: the leadership needs another voter that answers");
        }

        await pilot.DriveAsync(now => now.Voters.Any(m => m.Id == successor.Id) ? new Transfer(successor.Id) : null,
            now => now.Store.Self == successor.Id, "leadership transfer timeout");
        return Reply.Of(new JsonObject { ["Success"] = true });
    }
}
