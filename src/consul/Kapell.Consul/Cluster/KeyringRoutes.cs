using System.Collections.Concurrent;
using System.Text.Json.Nodes;
using Kapell.Consul.Access;
using Kapell.Consul.Api;
using Kapell.Consul.Http;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;
using Microsoft.Extensions.Logging;

namespace Kapell.Consul.Cluster;

/// <summary>The route <c>/v1/operator/keyring</c>. A server passes each call on to all live agents, and to other data centres.</summary>
internal sealed class KeyringRoutes(ServerApi api, Federation federation, AgentLink link, ILogger log)
{
    public const string OfAgent = "kapell/keyring";
    private const string Route = "operator/keyring";
    private const int CallsMax = 64;
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(5);

    /// <summary>Runs a call on one agent's keyring, and returns its keys.</summary>
    public static Reply Answer(Call call, Rights rights, Keyring keyring)
    {
        Demand(call, rights);
        if (call.Method != "GET")
        {
            keyring.Change(call.Method, KeyOf(call));
        }

        return Messages.ToReply(Array.ConvertAll(keyring.Keys, static key => key.Text));
    }

    public void Add()
    {
        foreach (string method in (string[])["GET", "POST", "PUT", "DELETE"])
        {
            api.Routes.Add($"{method} {Route}", (call, _, _) => RunAsync(call));
        }
    }

    private static string KeyOf(Call call) => call.Read(static fields => fields.Text("Key"));

    private static void Demand(Call call, Rights rights)
    {
        rights.DemandRead(Resource.Keyring);
        if (call.Method != "GET")
        {
            rights.DemandWrite(Resource.Keyring);
        }
    }

    /// <summary>Refuses a change that would cut off an agent, before any agent has made it.</summary>
    private static void DemandSafe(Call call, JsonArray pools)
    {
        string key = KeyOf(call);
        if (call.Method == "PUT" && pools.Any(pool => (int?)pool!["Keys"]![key] != (int)pool["NumNodes"]!))
        {
            throw new ConsulException("Requested key is not in the keyring of every agent; install it first");
        }

        if (call.Method == "DELETE" && pools.Any(pool => pool!["PrimaryKeys"]![key] is not null))
        {
            throw new ConsulException("Removing the primary key is not allowed");
        }
    }

    private async ValueTask<Reply> RunAsync(Call call)
    {
        if (!await api.IsReadableAsync(call) || api.ViewFor(call) is not { } view)
        {
            return Reply.Misdirected;
        }

        Demand(call, view.Rights);
        bool isLocal = call.Switch("local-only", "Invalid value for ?local-only");
        if (isLocal && call.Method != "GET")
        {
            throw ConsulException.BadRequest("local-only can only be set for list requests");
        }

        if (!link.Tls.HasKey)
        {
            throw new ConsulException("Keyring is empty (encryption not enabled)");
        }

        string[] others = isLocal || call.IsForwarded ? [] : view.Store.Listed(Keys.Datacenters);
        Member[] agents = [.. view.Store.Members().Where(static m => m.Status == MemberStatus.Alive)];
        JsonArray pools = await ListAsync(call.Token, agents, others, showsWan: !isLocal);
        if (call.Method == "GET")
        {
            return Reply.Of(pools);
        }

        DemandSafe(call, pools);
        await AskAllAsync(agents, new Call(call.Method, OfAgent) { Token = call.Token, Body = call.Body });
        WarnOfLimits(call, view.Store);
        foreach (string other in others)
        {
            await AskAsync(other, new Call(call.Method, Route) { Token = call.Token, Body = call.Body });
        }

        return Reply.Empty;
    }

    private void WarnOfLimits(Call change, State state)
    {
        string[] absent = [.. state.Members().Where(static m => m.Status != MemberStatus.Alive).Select(static m => m.Name)];
        if (absent.Length > 0)
        {
            Log.Warning(log, $"the keyring has changed without {string.Join(", ", absent)}. Before such an agent returns, delete its "
                + "serf/local.keyring, and set encrypt to the primary key");
        }

        if (change.Method == "DELETE")
        {
            Log.Warning(log, "a key is removed, but every former server still has the key of Raft's CA. If one was compromised, restore a "
                + "snapshot into new servers");
        }
    }

    private async Task<JsonArray> ListAsync(string token, Member[] agents, string[] datacenters, bool showsWan)
    {
        IReadOnlyDictionary<Member, string[]> rings = await AskAllAsync(agents, new Call("GET", OfAgent) { Token = token });
        List<JsonNode?> pools = showsWan ? [Pool(isWan: true, [.. agents.Where(static a => a.StorePort > 0).Select(a => rings[a])])] : [];
        pools.Add(Pool(isWan: false, [.. rings.Values]));
        foreach (string other in datacenters)
        {
            Reply reply = await AskAsync(other, new Call("GET", Route + "?local-only=true") { Token = token });
            pools.Add(JsonNode.Parse(reply.Body)![0]!.DeepClone());
        }

        return Json.Array(pools);
    }

    private JsonObject Pool(bool isWan, string[][] rings)
    {
        static JsonObject Counted(IEnumerable<string> keys) =>
            Json.Object(keys.CountBy(static key => key).Select(static count => (count.Key, (JsonNode?)count.Value)));
        return new JsonObject
        {
            ["WAN"] = isWan,
            ["Datacenter"] = api.Datacenter,
            ["Segment"] = "",
            ["Keys"] = Counted(rings.SelectMany(static ring => ring)),
            ["PrimaryKeys"] = Counted(rings.SelectMany(static ring => ring.Take(1))),
            ["NumNodes"] = rings.Length,
        };
    }

    private async Task<Reply> AskAsync(string datacenter, Call call)
    {
        Reply reply = await federation.ForwardAsync(call, datacenter, CancellationToken.None);
        return reply.Status == 200 ? reply : throw new ConsulException($"data centre {datacenter}: {reply.Text}");
    }

    private async Task<IReadOnlyDictionary<Member, string[]>> AskAllAsync(Member[] agents, Call call)
    {
        ConcurrentDictionary<Member, string[]> rings = [];
        ConcurrentBag<string> faults = [];
        await Parallel.ForEachAsync(agents, new ParallelOptions { MaxDegreeOfParallelism = CallsMax }, async (agent, cancellation) =>
        {
            try
            {
                rings[agent] = Messages.Read<string[]>((await link.SendAsync(agent.Endpoint, call, Timeout, cancellation)).Checked().Body);
            }
            catch (Exception e) when (e is LinkException or ConsulException)
            {
                faults.Add($"{agent.Name}: {e.Message}");
            }
        });
        if (!faults.IsEmpty)
        {
            throw new ConsulException($"{faults.Count}/{agents.Length} nodes reported failure: {string.Join("; ", faults.Take(5))}");
        }

        return rings;
    }
}
