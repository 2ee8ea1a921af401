using System.Text.Json.Nodes;
using Kapell.Consul.Http;
using Kapell.Consul.Text;

namespace Kapell.Consul.Discovery;

/// <summary>Shows the nodes and services of other data centres at their WAN addresses (<c>translate_wan_addrs</c>).</summary>
internal static class WanAddresses
{
    public static Reply Translate(Call call, Reply reply, string ownDatacenter)
    {
        bool IsRemote(string? name) => !string.IsNullOrEmpty(name) && !name.Equals(ownDatacenter, StringComparison.OrdinalIgnoreCase);
        bool isQuery = call.Path.EndsWith("/execute", StringComparison.Ordinal); // It may fail over by itself.
        if (reply is not { Status: 200, ContentType: Reply.JsonType } || !(isQuery || IsRemote(call["dc"])))
        {
            return reply;
        }

        JsonNode? answer = JsonNode.Parse(reply.Body);
        if (IsRemote(call["dc"]) || IsRemote((answer as JsonObject).TextAt("Datacenter")))
        {
            Visit(answer);
        }

        return reply with { Body = Json.Bytes(answer) };
    }

    private static void Visit(JsonNode? json)
    {
        if (json is JsonObject item)
        {
            Replace(item, "");
            Replace(item, "Service"); // catalog/service has both in one object
        }

        foreach (JsonNode? child in (json as JsonObject)?.Select(static member => member.Value) ?? json as JsonArray ?? [])
        {
            Visit(child);
        }
    }

    // A node's tagged address is a string, and a service's an object.
    private static void Replace(JsonObject item, string prefix)
    {
        JsonNode? wan = (item[prefix + "TaggedAddresses"] as JsonObject)?["wan"];
        if ((wan is JsonObject ? wan.TextAt("Address") : wan?.ToString()) is { Length: > 0 } address)
        {
            item[prefix + "Address"] = address;
        }

        if (wan is JsonObject && wan.TextAt("Port") is not ("" or "0"))
        {
            item[prefix + "Port"] = wan["Port"]!.DeepClone();
        }
    }
}
