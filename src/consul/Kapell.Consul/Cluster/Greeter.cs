using System.Collections.Concurrent;
using Kapell.Consul.Http;
using Kapell.Consul.Membership;
using Kapell.Consul.Settings;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;
using Microsoft.Extensions.Logging;

namespace Kapell.Consul.Cluster;

/// <summary>
/// Finds the servers of the agent's data centre, and gets a server its place in the store: as a founder, or as a new member.
/// </summary>
internal sealed class Greeter(
    AgentSettings settings, IdentityFile identity, AgentLink link, TimeProvider time, ILogger log, InstanceSearch? instances = null)
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(3), JoinTimeout = TimeSpan.FromSeconds(15);
    private readonly RepeatedFault _fault = new(log, "joining");
    private readonly ConcurrentDictionary<string, bool> _rivals = []; // by endpoint
    private readonly AgentFinder _finder = new(instances, time, log);

    /// <summary>The endpoints that <c>retry_join</c> names, or that its providers have found.</summary>
    public string[] Seeds => [.. settings.RetryJoin, .. _finder.Found];

    /// <summary>The end of this server's log while it waits for a recovery; else null.</summary>
    public LogEnd? Recovering { get; set; }

    /// <inheritdoc cref="Hello.SavedIndex"/>
    public ulong SavedIndex { get; init; }

    /// <inheritdoc cref="Hello.IsOpening"/>
    public bool IsOpening { get; set; } = true;

    /// <summary>True if a person has given up all other servers, so that this one founds the store unless one answers with it.</summary>
    public bool FoundsAlone { get; set; }

    /// <summary>Gets the name of a server that has founded another data centre.</summary>
    public Action<string>? RivalSeen { get; init; }

    /// <summary>The pause between two rounds of greetings. It is short, because no gossip brings news in between.</summary>
    public TimeSpan Pause => settings.RetryInterval < Timeout ? settings.RetryInterval : Timeout;

    private Hello Own =>
        new(identity.Self, settings.Datacenter, settings.Expect, identity.Current.Plan?.Id ?? "", settings.Security.AclPolicy,
            identity.Current.Servers)
        {
            Recovering = Recovering,
            SavedIndex = SavedIndex,
            IsOpening = IsOpening,
        };

    /// <summary>
    /// Decides whether a server founds the store: the one with the newest backup or else the lowest member name does, once enough
    /// servers expect the same number and none has a store.
    /// </summary>
    /// <param name="answers">What the other servers have just answered.</param>
    /// <param name="known">All servers that this one has heard of. One that has not answered may have a store, or be founding one.</param>
    /// <returns>The founders; empty if this server must wait.</returns>
    public static Member[] Founders(Hello own, IReadOnlyCollection<Hello> answers, IEnumerable<Member> known)
    {
        Hello[] all = [own, .. answers.Where(a => a.Self.StorePort > 0 && a.Self.StoreMember != own.Self.StoreMember)
            .DistinctBy(static a => a.Self.StoreMember)];
        Member[] founders = [.. all.Where(a => a.Expect == own.Expect).OrderByDescending(static a => a.SavedIndex)
            .ThenBy(static a => a.Self.StoreMember, StringComparer.Ordinal).Select(static a => a.Self)];
        bool mayFound = own.Expect > 0 && founders.Length >= own.Expect && founders[0] == own.Self
            && all.All(a => a.StoreId.Length == 0 && a.SavedIndex <= own.SavedIndex)
            && known.All(m => all.Any(a => a.Self == m));

        // Of several founders, one without the newest backup could lead first. The other servers join this one instead.
        return mayFound ? founders[..(own.SavedIndex > 0 ? 1 : own.Expect)] : [];
    }

    public string PeerUrl(Member server) => $"{link.Tls.StoreSchemes[0]}://{server.StoreEndpoint}";

    /// <summary>The endpoints of the known servers, without those that have founded another data centre.</summary>
    public string[] ServerEndpoints() =>
        [.. identity.Current.Servers.Select(static server => server.Endpoint).Where(endpoint => !_rivals.ContainsKey(endpoint))];

    /// <summary>Answers another agent's greeting.</summary>
    public Reply Answer(Call call)
    {
        if (call["to"] is { } meant && meant != identity.Self.ID)
        {
            throw new ConsulException("another agent has this address now", 409);
        }

        Hello hello = Messages.Read<Hello>(call.Body);
        Learn(hello, isServer: call.IsServerOf(settings.Datacenter));
        return Messages.ToReply(Own);
    }

    /// <summary>Tells a failed agent the servers' addresses, which may all have changed since it last reached one.</summary>
    public async Task RecallAsync(Member agent, CancellationToken cancellation)
    {
        try
        {
            await link.SendAsync(agent.Endpoint, Messages.ToCall("hello?to=" + Uri.EscapeDataString(agent.ID), Own), Timeout, cancellation);
        }
        catch (LinkException)
        {
            // The agent is down, as its status says.
        }
    }

    /// <summary>Greets each address of each endpoint's host.</summary>
    /// <exception cref="ConsulException">No agent answers that may be joined.</exception>
    public async Task JoinAsync(IEnumerable<string> endpoints, CancellationToken cancellation)
    {
        (Hello[] answers, ConsulException[] faults) = await GreetEachAsync(endpoints, cancellation);
        if (answers.Length == 0 && faults.Length > 0)
        {
            throw faults[0];
        }
    }

    /// <summary>Greets the agents of the configuration, all known servers, and further endpoints.</summary>
    public async Task<Hello[]> GreetAllAsync(IEnumerable<string> further, CancellationToken cancellation)
    {
        await _finder.RefreshAsync(settings.AutoJoins, cancellation);
        IEnumerable<string> endpoints = Seeds.Union(identity.Current.Servers.Select(static s => s.Endpoint)).Union(further);
        (Hello[] answers, ConsulException[] faults) = await GreetEachAsync(endpoints, cancellation);
        _fault.Report(faults.Length == 0 ? null : string.Join("; ", faults.Select(static f => f.Message).Order(StringComparer.Ordinal)));
        return answers;
    }

    /// <summary>Returns the server's plan, and waits for the other servers if it has none yet.</summary>
    public async Task<StorePlan> PlanAsync(CancellationToken stopping)
    {
        for (bool isFirst = true; identity.Current.Plan is null; isFirst = false)
        {
            await Task.Delay(isFirst ? TimeSpan.Zero : Pause, time, stopping);
            Hello[] answers = await GreetAllAsync([], stopping);
            StorePlan? given = await AskToJoinAsync(answers, stopping);

            // The decision is made under the file's lock: a server that greets this one now is either known here, or is told of the plan.
            identity.Update(now => (given ?? Found(now, answers)) is { } plan ? now with { Plan = plan, MayFound = false } : now);
            FoundsAlone = false;
            if (isFirst && identity.Current.Plan is null)
            {
                Log.Notice(log, identity.Current switch
                {
                    _ when answers.Any(static a => a.StoreId.Length > 0) =>
                        "this server waits for the leader of the running data centre; if its majority is lost, recover it with peers.json",
                    { MayFound: true } when settings.Expect > 0 =>
                        $"this server waits until {settings.Expect} servers have joined each other, and all that it knows answer; "
                            + "to forget one, start it with an empty data folder",
                    { Servers.Length: > 0 } => "this server waits to join the servers that it knows",
                    _ => "this server waits to join a running data centre; a new one needs -bootstrap-expect and an empty data folder",
                });
            }
        }

        return identity.Current.Plan;
    }

    private static string? Conflict(Hello own, Hello other, bool isServer)
    {
        bool areServers = own.Self.StorePort > 0 && other.Self.StorePort > 0;
        (bool Holds, string Text)[] conflicts =
        [
            (other.Datacenter != own.Datacenter, $"are in the data centres {own.Datacenter} and {other.Datacenter}; join them with -wan"),
            (areServers && !isServer, $"cannot both be servers: the certificate of {other.Self.Name} is not a server's"),
            (areServers && AreRivals(own, other), "have each founded a data centre"),
            (areServers && own.AclPolicy != other.AclPolicy, "differ in acl.enabled or acl.default_policy"),
            (areServers && own.Self.StoreMember == other.Self.StoreMember && own.Self.Name != other.Self.Name,
                "run on copies of one data folder; start the new server with an empty one"),
            (other.Self.ID != own.Self.ID && KnownServers.AreSame(own.Self, other.Self), "have the same node name"),
        ];
        return Array.Find(conflicts, static conflict => conflict.Holds).Text;
    }

    private static bool AreRivals(Hello own, Hello other) =>
        own.StoreId.Length > 0 && other.StoreId.Length > 0 && own.StoreId != other.StoreId && own.Datacenter == other.Datacenter;

    private StorePlan? Found(Identity now, Hello[] answers)
    {
        bool isAlone = FoundsAlone && answers.All(static a => a.StoreId.Length == 0);
        Member[] founders = isAlone ? [identity.Self] : Founders(Own, answers, now.Servers);
        if (!now.MayFound || founders.Length == 0)
        {
            return null;
        }

        string members = string.Join(',', founders.Select(m => $"{m.StoreMember}={PeerUrl(m)}"));
        return new StorePlan(Uuid.New(), StoreAuthority.Create(time.GetUtcNow()), members, IsFounder: true);
    }

    private async Task<(Hello[], ConsulException[])> GreetEachAsync(IEnumerable<string> endpoints, CancellationToken cancellation)
    {
        ConcurrentBag<Hello> answers = [];
        ConcurrentBag<ConsulException> faults = [];
        string[][] resolved = await Task.WhenAll(endpoints.Select(endpoint => link.ResolveAsync(endpoint, cancellation)));
        await Task.WhenAll(resolved.SelectMany(static addresses => addresses).Distinct().Select(async endpoint =>
        {
            try
            {
                Reply reply = await link.SendAsync(endpoint, Messages.ToCall("hello", Own), Timeout, cancellation);
                Hello hello = Messages.Read<Hello>(reply.Checked().Body);
                Learn(hello, isServer: true);
                answers.Add(hello);
            }
            catch (Exception e) when (e is LinkException or ConsulException or IOException)
            {
                faults.Add(e as ConsulException ?? new ConsulException($"Failed to join {e.Message}"));
            }
        }));
        return ([.. answers], [.. faults]);
    }

    private async Task<StorePlan?> AskToJoinAsync(Hello[] answers, CancellationToken stopping)
    {
        foreach (Hello server in answers.Where(static a => a.StoreId.Length > 0))
        {
            try
            {
                if (await link.SendAsync(server.Self.Endpoint, Messages.ToCall("join", Own), JoinTimeout,
                    stopping) is { Status: not 421 } reply)
                {
                    return Messages.Read<StorePlan>(reply.Checked().Body);
                }
            }
            catch (Exception e) when (e is LinkException or ConsulException)
            {
                Log.Failed(log, $"joining the store at {server.Self.Name}", e.Message);
            }
        }

        return null;
    }

    private void Learn(Hello other, bool isServer)
    {
        Hello own = Own;
        if (isServer && AreRivals(own, other))
        {
            _rivals[other.Self.Endpoint] = true;
            RivalSeen?.Invoke(other.Self.Name);
        }
        else if (isServer)
        {
            _rivals.TryRemove(other.Self.Endpoint, out _);
        }

        if (Conflict(own, other, isServer) is { } conflict)
        {
            throw new ConsulException($"the agents {own.Self.Name} and {other.Self.Name} {conflict}", 409);
        }

        if (isServer)
        {
            identity.Update(now => now with { Servers = KnownServers.Merge(own.Self, [other.Self, .. now.Servers, .. other.Servers]) });
        }
    }
}
