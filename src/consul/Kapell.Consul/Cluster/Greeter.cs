using Kapell.Consul.Http;
using Kapell.Consul.Settings;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;
using Microsoft.Extensions.Logging;

namespace Kapell.Consul.Cluster;

/// <summary>
/// Finds the servers of the agent's data centre, and gets a server its place in the store: as a founder, or as a new member.
/// </summary>
internal sealed class Greeter(AgentSettings settings, IdentityFile identity, AgentLink link, TimeProvider time, ILogger log)
{
    private const int ServersMax = 64;
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(3), JoinTimeout = TimeSpan.FromSeconds(15);
    private readonly RepeatedFault _fault = new(log, "joining");

    private Hello Own => new(identity.Self, settings.Datacenter, settings.Expect, identity.Current.Plan?.Id ?? "",
        !settings.Security.HasAcls ? "off" : settings.Security.AllowsByDefault ? "allow" : "deny", identity.Current.Servers);

    /// <summary>
    /// Decides whether a server founds the store: the one with the lowest member name does, once enough servers expect the same number and
    /// none has a store.
    /// </summary>
    /// <param name="answers">What the other servers have just answered.</param>
    /// <param name="known">All servers that this one has heard of. One that has not answered may have a store, or be founding one.</param>
    /// <returns>The founders; empty if this server must wait.</returns>
    public static Member[] Founders(Hello own, IReadOnlyCollection<Hello> answers, IEnumerable<Member> known)
    {
        Hello[] all = [own, .. answers.Where(a => a.Self.StorePort > 0 && a.Self.StoreMember != own.Self.StoreMember)
            .DistinctBy(static a => a.Self.StoreMember)];
        Member[] founders = [.. all.Where(a => a.Expect == own.Expect).Select(static a => a.Self).OrderBy(static m => m.StoreMember,
            StringComparer.Ordinal)];
        bool mayFound = own.Expect > 0 && founders.Length >= own.Expect && founders[0] == own.Self
            && all.All(static a => a.StoreId.Length == 0)
            && known.All(m => all.Any(a => a.Self == m));
        return mayFound ? founders[..own.Expect] : [];
    }

    public string PeerUrl(Member server) => $"{(settings.Security.EncryptsAgents ? "https" : "http")}://{server.StoreEndpoint}";

    /// <summary>Answers another agent's greeting.</summary>
    public Reply Answer(Call call)
    {
        Hello hello = Messages.Read<Hello>(call.Body);
        Learn(hello, isServer: call.IsServerOf(settings.Datacenter));
        return Messages.ToReply(Own);
    }

    /// <exception cref="ConsulException">The agent does not answer, or must not be joined.</exception>
    public async Task<Hello> GreetAsync(string endpoint, CancellationToken cancellation)
    {
        try
        {
            Hello hello = Messages.Read<Hello>(
                (await link.SendAsync(endpoint, Messages.ToCall("hello", Own), Timeout, cancellation)).Checked().Body);
            Learn(hello, isServer: true);
            return hello;
        }
        catch (LinkException e)
        {
            throw new ConsulException($"Failed to join {e.Message}");
        }
    }

    /// <summary>Greets the agents of the configuration and all known servers.</summary>
    public async Task<Hello[]> GreetAllAsync(CancellationToken cancellation)
    {
        List<string> faults = [];
        Hello?[] answers = await Task.WhenAll(
            settings.RetryJoin.Union(identity.Current.Servers.Select(static s => s.Endpoint)).Select(async endpoint =>
        {
            try
            {
                return await GreetAsync(endpoint, cancellation);
            }
            catch (Exception e) when (e is ConsulException or IOException)
            {
                lock (faults)
                {
                    faults.Add(e.Message);
                }

                return null;
            }
        }));
        _fault.Report(faults.Count == 0 ? null : string.Join("; ", faults.Order(StringComparer.Ordinal)));
        return [.. answers.OfType<Hello>()];
    }

    /// <summary>Returns the server's plan, and waits for the other servers if it has none yet.</summary>
    public async Task<StorePlan> PlanAsync(CancellationToken stopping)
    {
        for (bool isFirst = true; identity.Current.Plan is null; isFirst = false)
        {
            await Task.Delay(isFirst ? TimeSpan.Zero : settings.RetryInterval, time, stopping);
            Hello[] answers = await GreetAllAsync(stopping);
            StorePlan? given = await AskToJoinAsync(answers, stopping);

            // The decision is made under the file's lock: a server that greets this one now is either known here, or is told of the plan.
            identity.Update(now => given is not null ? now with { Plan = given, MayFound = false }
                : now.MayFound && Founders(Own, answers, now.Servers) is { Length: > 0 } founders ? now with
                {
                    Plan = new StorePlan(Uuid.New(), StoreAuthority.Create(time.GetUtcNow()),
                        string.Join(',', founders.Select(m => $"{m.StoreMember}={PeerUrl(m)}")), IsFounder: true),
                    MayFound = false,
                }
                : now);
            if (isFirst && identity.Current.Plan is null)
            {
                Log.Notice(log, settings.Expect > 0 && identity.Current.MayFound
                    ? $"this server waits until {settings.Expect} servers have joined each other, and all that it knows answer; "
                        + "to forget one, start it with an empty data folder"
                    : identity.Current.Servers.Length > 0 ? "this server waits to join the servers that it knows"
                    : "this server waits to join a running data centre; a new one needs -bootstrap-expect and an empty data folder");
            }
        }

        return identity.Current.Plan;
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
        bool areServers = own.Self.StorePort > 0 && other.Self.StorePort > 0;
        string? fault = other.Datacenter != own.Datacenter
            ? $"are in the data centres {own.Datacenter} and {other.Datacenter}; join them with -wan"
            : areServers && !isServer ? $"cannot both be servers: the certificate of {other.Self.Name} is not a server's"
            : areServers && own.StoreId.Length > 0 && other.StoreId.Length > 0 && own.StoreId != other.StoreId
            ? "have each founded a data centre"
            : areServers && own.AclPolicy != other.AclPolicy ? "differ in acl.enabled or acl.default_policy"
            : other.Self.ID != own.Self.ID && other.Self.Name.Equals(own.Self.Name, StringComparison.OrdinalIgnoreCase)
            ? "have the same node name" : null;
        if (fault is not null)
        {
            throw new ConsulException($"the agents {own.Self.Name} and {other.Self.Name} {fault}", 409);
        }

        // What a server says of itself replaces what was known of its name or address. Hearsay only adds.
        Member[] itself = other.Self.StorePort > 0 ? [other.Self] : [];
        identity.Update(now => !isServer ? now : now with
        {
            Servers = [.. itself.Concat(now.Servers).Concat(other.Servers).Prepend(own.Self).DistinctBy(static s => s.Name)
                .DistinctBy(static s => s.Endpoint)
                .Skip(1).OrderBy(static s => s.Name, StringComparer.Ordinal).Take(ServersMax)],
        });
    }
}
