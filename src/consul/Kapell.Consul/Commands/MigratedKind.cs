using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Consul.Api;
using Kapell.Consul.Remote;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;

namespace Kapell.Consul.Commands;

/// <summary>An object that <c>migrate</c> copies.</summary>
/// <param name="Key">The last part of the object's route.</param>
/// <param name="Body">The object without what each data centre assigns itself.</param>
internal sealed record MigratedItem(string Key, string Label, JsonObject Body) : Confidential;

/// <summary>A kind of object that <c>migrate</c> copies, and how it is read, compared and written.</summary>
/// <param name="Key">The field that identifies an object in a route.</param>
/// <param name="Identity">The fields by which an object is the same in both data centres.</param>
internal sealed record MigratedKind(string Title, string ListRoute, string Route, string Key, params string[] Identity)
{
    private static readonly string[] Assigned =
        ["ID", "Hash", "CreateIndex", "ModifyIndex", "LockIndex", "Session", "CreateTime", "CreatedAt", "UpdatedAt", "Precedence"];

    /// <summary>The kinds, each after those that it links to.</summary>
    public static MigratedKind[] All { get; } =
    [
        new("policies", "acl/policies", "acl/policy", "ID", "Name"),
        new("roles", "acl/roles", "acl/role", "ID", "Name"),
        new("tokens", "acl/tokens", "acl/token", "AccessorID", "SecretID"),
        new("auth methods", "acl/auth-methods", "acl/auth-method", "Name", "Name"),
        new("binding rules", "acl/binding-rules", "acl/binding-rule", "ID", "AuthMethod", "BindType", "BindName", "Selector"),
        new("intentions", "connect/intentions", "connect/intentions", "ID", "SourceName", "DestinationName"),
        new("config", "config", "config", "Name", "Kind", "Name"),
        new("external", "catalog", "catalog", "Name", "Name"),
        new("queries", "query", "query", "ID", "Name"),
        new("keys", "kv/?recurse", "kv", "Key", "Key"),
    ];

    /// <summary>Tokens that expire before this time are left out.</summary>
    public DateTimeOffset Horizon { get; init; }

    public bool IsAcl => Route.StartsWith("acl/", StringComparison.Ordinal);

    private bool IsToken => Key == "AccessorID";

    /// <param name="leftOut">Gets a description of each object that cannot be copied.</param>
    /// <returns>The objects by their identity.</returns>
    public async Task<Dictionary<string, MigratedItem>> ReadAsync(AgentClient agent, List<string>? leftOut = null)
    {
        Dictionary<string, MigratedItem> items = [];
        JsonNode[] all = await ListAsync(agent);
        if (Route == "kv")
        {
            all = await BinaryKeys.RestoreAsync(agent, all, name => leftOut?.Add($"the exact bytes of the key's name {GoQuote.Of(name)}"));
        }

        foreach (JsonNode listed in all.Where(one => Route != "acl/policy" || one.TextAt("ID") != AclTable.ManagementPolicy))
        {
            if (ReasonToLeave(listed) is { } reason)
            {
                leftOut?.Add($"the {Route.Split('/')[^1]} {listed.TextAt(Key)}, {reason}");
                continue;
            }

            // The lists of ACL objects leave out rules, secrets and configuration.
            string key = listed.TextAt(Key);
            if ((IsAcl ? await agent.GetAsync($"{Route}/{AgentClient.Escape(key)}") : listed) is JsonObject whole)
            {
                JsonObject body = Portable(whole);
                string identity = string.Join(' ', Identity.Select(body.TextAt));
                string label = IsToken ? key : identity;
                if (!items.TryAdd(identity, new MigratedItem(key, label, body)))
                {
                    leftOut?.Add($"one of the {Title} that would both be {GoQuote.Of(label)} here");
                }
            }
        }

        return items;
    }

    public bool AreEqual(MigratedItem one, MigratedItem other)
    {
        // Both sides may have made a token from the same secret in their configuration, each with its own accessor and description.
        string[] ignored = IsToken ? ["AccessorID", "Description"] : [];
        return JsonNode.DeepEquals(Pruned(one.Body)?.AsObject().Without(ignored), Pruned(other.Body)?.AsObject().Without(ignored));
    }

    /// <summary>True for the anonymous token while it grants nothing, as in a new data centre.</summary>
    public bool IsPlaceholder(MigratedItem item) =>
        IsToken && item.Key == AclTable.AnonymousToken && !item.Body.Any(static field => field.Value is JsonArray { Count: > 0 });

    public async Task WriteAsync(AgentClient agent, MigratedItem item, MigratedItem? replaced)
    {
        if (IsToken && item.Body.TextAt("Rules").Length > 0)
        {
            throw new ConsulException($"{GoQuote.Of(item.Body.TextAt("Description"))} is a legacy token; upgrade it in Consul with "
                + "consul acl policy create -from-token, and consul acl token update -upgrade-legacy");
        }

        // A policy grants here what it has granted in Consul, which ignores unknown rules.
        string options = Route == "acl/policy" ? "?ignore-unknown" : "";
        if (Route == "kv")
        {
            await WriteKeyAsync(agent, item);
        }
        else if (Route == "catalog")
        {
            await ExternalNodes.WriteAsync(agent, item.Body);
        }
        else if (Route == "config")
        {
            await agent.WriteAsync("PUT", Route, item.Body);
        }
        else if (replaced is null)
        {
            await agent.WriteAsync(IsAcl ? "PUT" : "POST", Route + options, item.Body);
        }
        else
        {
            await agent.WriteAsync("PUT", $"{Route}/{AgentClient.Escape(replaced.Key)}{options}", item.Body.Without("AccessorID"));
        }
    }

    // A URL cannot name a key with an empty or a dot segment. A transaction can, but takes smaller values.
    private static async Task WriteKeyAsync(AgentClient agent, MigratedItem item)
    {
        if (item.Key.Split('/').Any(static segment => segment is "" or "." or ".."))
        {
            JsonNode operation = item.Body.DeepClone();
            operation["Verb"] = "set";
            await agent.WriteAsync("PUT", "txn", new JsonArray(new JsonObject { ["KV"] = operation }));
            return;
        }

        byte[] value = GoBase64.Decode(item.Body.TextAt("Value"));
        await agent.SendAsync("PUT", $"{AgentClient.KeyPath(item.Key)}?flags={item.Body["Flags"]}", value, CancellationToken.None);
    }

    /// <summary>Returns a copy without empty values, which one version of the API prints and another omits.</summary>
    private static JsonNode? Pruned(JsonNode? json)
    {
        JsonNode? copy = json switch
        {
            JsonObject fields => Json.Object(
                fields.Select(static field => (field.Key, Value: Pruned(field.Value))).Where(static field => field.Value is not null)),
            JsonArray list => Json.Array(list.Select(Pruned)),
            _ => json?.DeepClone(),
        };
        return copy?.ToJsonString() is "{}" or "[]" or "\"\"" or "\"0s\"" or "0" or "false" ? null : copy;
    }

    // Consul reserves names such as builtin/global-read-only, which here become ordinary policies.
    private static string PolicyName(JsonNode policy) => policy.TextAt("Name").Replace('/', '-');

    // The kinds that Kapell refuses are listed too, so that the comparison names their entries. Intentions have their own route.
    private static async Task<JsonNode[]> ListEntriesAsync(AgentClient agent)
    {
        List<JsonNode> entries = [];
        foreach (string kind in ConfigInput.Kinds.Except([ConfigEntry.ServiceIntentions]))
        {
            try
            {
                entries.AddRange((await agent.GetAsync("config/" + kind)).Elements());
            }
            catch (ConsulException e) when (e.Status == 501 || e.Message.Contains("invalid config entry kind", StringComparison.Ordinal))
            {
                // The agent is older than this kind, so it has no such entry.
            }
        }

        return [.. entries];
    }

    private async Task<JsonNode[]> ListAsync(AgentClient agent)
    {
        try
        {
            return Route switch
            {
                "config" => await ListEntriesAsync(agent),
                "catalog" => await ExternalNodes.ListAsync(agent),
                _ => (await agent.GetAsync(ListRoute)).Elements(),
            };
        }
        catch (ConsulException e) when (e.Message.Contains("Connect must be enabled", StringComparison.Ordinal))
        {
            return []; // A data centre without the mesh has no intentions.
        }
    }

    private JsonObject Portable(JsonObject json)
    {
        foreach (string field in (string[])["Policies", "Roles"])
        {
            if (json[field] is JsonArray links)
            {
                IEnumerable<string> names = links.Elements().Select(PolicyName).Order(StringComparer.Ordinal);
                json[field] = Json.Array(names.Select(static name => new JsonObject { ["Name"] = name }));
            }
        }

        if (Route == "config")
        {
            JsonElement entry = Fields.Parse(Json.Bytes(json));
            json.Without([.. entry.EnumerateObject().Where(static f => ConfigInput.IsDefault(f.Name, f.Value)).Select(static f => f.Name)]);
        }

        if (Route == "acl/policy")
        {
            json["Name"] = PolicyName(json);
        }

        if (json["ExpirationTime"] is { } end)
        {
            json["ExpirationTime"] = ((DateTimeOffset)end).UtcDateTime;
        }

        return json.Without(Assigned);
    }

    // The holders of logins and sessions make new ones.
    private string? ReasonToLeave(JsonNode listed) => Route switch
    {
        "acl/token" when (DateTimeOffset?)listed["ExpirationTime"] < Horizon => "which is about to expire",
        "acl/token" when listed.TextAt("AuthMethod").Length > 0 => "whose holder must log in again",
        "query" when listed.TextAt("Session").Length > 0 => "which ends with its session",
        _ => null,
    };
}
