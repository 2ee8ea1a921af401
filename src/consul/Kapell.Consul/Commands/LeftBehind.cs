using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Consul.Remote;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;

namespace Kapell.Consul.Commands;

/// <summary>Names what <c>migrate</c> cannot copy, because it belongs to a running agent or client.</summary>
internal static class LeftBehind
{
    /// <returns>The services and checks of the source's agents that the target lacks.</returns>
    public static async Task<string[]> RegistrationsAsync(AgentClient source, AgentClient target) =>
        [.. (await ListAsync(source)).Except(await ListAsync(target))];

    public static async Task<IEnumerable<string>> SessionsAsync(AgentClient source) =>
        from session in (await source.GetAsync("session/list")).Elements()
        select $"the session {GoQuote.Of(session.TextAt("Name"))} on {GoQuote.Of(session.TextAt("Node"))}, with its locks";

    private static async Task<List<string>> ListAsync(AgentClient agent)
    {
        List<string> names = [];
        JsonNode[] all = (await agent.GetAsync("health/state/any")).Elements();
        foreach (IGrouping<string, JsonNode> checks in all.GroupBy(static check => check.TextAt("Node")).Where(ExternalNodes.HasAgent))
        {
            JsonNode? node = await agent.GetAsync("catalog/node/" + AgentClient.Escape(checks.Key));
            string Name(string kind, string id) => $"the {kind} {GoQuote.Of(id)} of the agent {GoQuote.Of(checks.Key)}";
            names.AddRange((node?["Services"]).Sorted().Select(static service => service.Key).Except([MemberTable.ServerService])
                .Select(id => Name("service", id)));
            names.AddRange(checks.Select(static check => check.TextAt("CheckID")).Except([Check.Alive]).Select(id => Name("check", id)));
        }

        return names;
    }
}
