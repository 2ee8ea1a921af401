using System.Collections.Concurrent;
using Kapell.Consul.Access;
using Kapell.Consul.Cluster;
using Kapell.Consul.Http;
using Kapell.Consul.Settings;

namespace Kapell.Consul.Agents;

/// <summary>
/// The agent's own tokens, and the rights of its callers' tokens for the routes that it answers itself. While no server answers, a known
/// token keeps its last rights and on a client an unknown one has none.
/// </summary>
internal sealed class AgentRights(AgentSettings settings, IdentityFile identity, ServerPool servers, TimeProvider time)
{
    private const int TokensMax = 10_000;
    private static readonly TimeSpan Life = TimeSpan.FromSeconds(30), Hold = TimeSpan.FromSeconds(2);
    private readonly ConcurrentDictionary<string, (Rights Rights, long At)> _known = [];

    /// <summary>The token of calls that bring none, and of DNS.</summary>
    public string DefaultToken { get; set; } = settings.Security.DefaultToken;

    public string AgentToken { get; set; } = settings.Security.AgentToken;

    public bool HasAcls => settings.Security.HasAcls || (!settings.IsServer && identity.Current.HasAcls);

    /// <exception cref="ConsulException">The token does not exist, or no server can tell.</exception>
    public async ValueTask<Rights> OfAsync(Call call)
    {
        // A server has the tokens itself, so a change counts at once.
        bool isKnown = _known.TryGetValue(call.Token, out (Rights Rights, long At) known);
        if (!HasAcls || (isKnown && !settings.IsServer && time.GetElapsedTime(known.At) < Life))
        {
            return HasAcls ? known.Rights : Rights.All;
        }

        Reply reply = await servers.SendAsync(new Call("GET", "kapell/rights") { Token = call.Token }, isKnown ? TimeSpan.Zero : Hold,
            CancellationToken.None);
        if (reply.Status >= 500 && isKnown)
        {
            return known.Rights;
        }

        // A server without a majority has the tokens as they last were.
        reply = reply.Status >= 500 && settings.IsServer
            ? await servers.SendAsync(new Call("GET", "kapell/rights?stale") { Token = call.Token }, TimeSpan.Zero, CancellationToken.None)
            : reply;
        _known.TryRemove(call.Token, out _);
        TokenRules rules = Messages.Read<TokenRules>(reply.Checked().Body);
        if (_known.Count > TokensMax)
        {
            _known.Clear();
        }

        return (_known[call.Token] = (new Rights(rules.Policies, rules.AllowsByDefault), time.GetTimestamp())).Rights;
    }
}
