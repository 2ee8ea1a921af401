using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;
using Kapell.Consul.Http;
using Kapell.Consul.Membership;
using Kapell.Consul.Tables;

namespace Kapell.Consul.Cluster;

/// <summary>What two agents tell each other when one joins the other.</summary>
/// <param name="StoreId">The ID of the store that the agent is a member of, or is about to found; empty for none.</param>
/// <param name="Servers">The other servers that the agent knows.</param>
internal sealed record Hello(Member Self, string Datacenter, int Expect, string StoreId, string AclPolicy, Member[] Servers)
{
    /// <summary>The end of the log of a server that waits for a recovery; else null.</summary>
    public LogEnd? Recovering { get; init; }

    /// <summary>The index of the backup's state that the server would found a data centre with; 0 for none.</summary>
    public ulong SavedIndex { get; init; }

    /// <summary>True until the server's member has read its files, which may be damaged.</summary>
    public bool IsOpening { get; init; }
}

/// <summary>All that a server needs to start its member of the store.</summary>
/// <param name="Authority">The certificate and key of the store's CA, as PEM. Only servers get it.</param>
/// <param name="Members">The store's <c>--initial-cluster</c>.</param>
internal sealed record StorePlan(string Id, string Authority, string Members, bool IsFounder) : Confidential
{
    /// <returns>Null if the plan does not list the member.</returns>
    public string? UrlOf(string member) =>
        Array.Find(Members.Split(','), entry => entry.StartsWith(member + "=", StringComparison.Ordinal))?[(member.Length + 1)..];
}

/// <param name="Edition">Changes when the catalog may have lost the agent's registrations.</param>
internal sealed record HeartbeatAnswer(Member[] Servers, bool HasAcls, string Edition);

/// <summary>An agent's registrations, for the catalog.</summary>
/// <param name="Token">The agent's token, for its node.</param>
/// <param name="IsWhole">True if the catalog is to drop all that the message does not list.</param>
internal sealed record Sync(
    Node Node, string Token, bool IsWhole, SyncedService[] Services, SyncedCheck[] Checks, Removal[] Removals) : Confidential;

/// <param name="Token">The token with which the service or check was registered.</param>
internal sealed record Removal(bool IsService, string ID, string Token) : Confidential;

internal sealed record SyncedService(Service Service, string Token) : Confidential;

internal sealed record SyncedCheck(Check Check, string Token) : Confidential;

internal sealed record TokenRules(string[] Policies, bool AllowsByDefault);

[JsonSourceGenerationOptions(RespectNullableAnnotations = true)]
[JsonSerializable(typeof(Hello))]
[JsonSerializable(typeof(StorePlan))]
[JsonSerializable(typeof(HeartbeatAnswer))]
[JsonSerializable(typeof(Sync))]
[JsonSerializable(typeof(TokenRules))]
[JsonSerializable(typeof(Datacenter[]))]
[JsonSerializable(typeof(Identity))]
[JsonSerializable(typeof(Dictionary<string, string>))]
internal sealed partial class MessageJson : JsonSerializerContext;

/// <summary>The calls below <c>/v1/kapell</c>, by which agents talk to each other.</summary>
internal static class Messages
{
    public static Call ToCall<T>(string route, T message) =>
        new("PUT", "kapell/" + route) { Body = JsonSerializer.SerializeToUtf8Bytes(message, TypeOf<T>()) };

    public static Reply ToReply<T>(T message) => new(200, Reply.JsonType, JsonSerializer.SerializeToUtf8Bytes(message, TypeOf<T>()));

    /// <exception cref="ConsulException">The bytes are no such message.</exception>
    public static T Read<T>(byte[] bytes)
    {
        try
        {
            return JsonSerializer.Deserialize(bytes, TypeOf<T>()) ?? throw new JsonException("the message is null");
        }
        catch (JsonException e)
        {
            throw ConsulException.BadRequest($"another agent's message cannot be read: {e.Message}");
        }
    }

    private static JsonTypeInfo<T> TypeOf<T>() => (JsonTypeInfo<T>)MessageJson.Default.GetTypeInfo(typeof(T))!;
}
