using System.Text.Json.Nodes;
using Kapell.Consul.Remote;
using Kapell.Consul.Text;

namespace Kapell.Consul.Commands;

/// <summary>Reads and writes the catalog's nodes without an agent, for <c>migrate</c>. No agent would register them again.</summary>
internal static class ExternalNodes
{
    /// <returns>An object for each node, with the fields Name, Node, Services and Checks.</returns>
    public static async Task<JsonNode[]> ListAsync(AgentClient agent)
    {
        JsonNode[] nodes = (await agent.GetAsync("catalog/nodes")).Elements();
        ILookup<string, JsonNode> checks = (await agent.GetAsync("health/state/any")).Elements()
            .ToLookup(static check => check.TextAt("Node"), StringComparer.OrdinalIgnoreCase);
        List<JsonNode> external = [];
        foreach (string name in nodes.Select(static node => node.TextAt("Node")).Where(name => !HasAgent(checks[name])))
        {
            if (await agent.GetAsync("catalog/node/" + AgentClient.Escape(name)) is { } found)
            {
                external.Add(new JsonObject
                {
                    ["Name"] = name,
                    ["Node"] = Portable(found["Node"]!),
                    ["Services"] = Json.Array(found["Services"].Sorted().Select(static service => Portable(service.Value!))),
                    ["Checks"] = Json.Array(checks[name].OrderBy(static c => c.TextAt("CheckID"), StringComparer.Ordinal).Select(Portable)),
                });
            }
        }

        return [.. external];
    }

    public static async Task WriteAsync(AgentClient agent, JsonObject external)
    {
        JsonNode? present = await agent.GetAsync("health/node/" + AgentClient.Escape(external.TextAt("Name")));
        ConsulException.ThrowIf(HasAgent(present.Elements()), "an agent of the target has this name");

        JsonObject registration = Portable(external["Node"]!);
        registration.Remove("Meta", out JsonNode? meta);
        registration["NodeMeta"] = meta;
        foreach (JsonNode service in external["Services"].Elements())
        {
            registration["Service"] = service.DeepClone();
            await agent.WriteAsync("PUT", "catalog/register", registration);
        }

        registration["Checks"] = external["Checks"]!.DeepClone();
        await agent.WriteAsync("PUT", "catalog/register", registration.Without("Service"));
    }

    public static bool HasAgent(IEnumerable<JsonNode> checks) => checks.Any(static check => check.TextAt("CheckID") == Check.Alive);

    /// <summary>Returns a copy of a node, service or check without the fields that the catalog fills in.</summary>
    private static JsonObject Portable(JsonNode json)
    {
        JsonObject copy = json.DeepClone().AsObject().Without("CreateIndex", "ModifyIndex", "Datacenter", "ServiceName", "ServiceTags");
        bool impliesType = copy["Definition"].TextAt("HTTP").Length > 0 || copy["Definition"].TextAt("TCP").Length > 0;
        return impliesType ? copy.Without("Type") : copy;
    }
}
