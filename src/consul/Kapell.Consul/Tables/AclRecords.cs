using System.Text.Json;
using System.Text.Json.Serialization;

namespace Kapell.Consul.Tables;

// The JSON of these records is both what the store holds and what the API shows: do not rename a property.

/// <summary>A token or a role.</summary>
internal interface IGrantee
{
    /// <summary>The IDs of the linked policies, some of which may have been deleted.</summary>
    string[] Policies { get; }

    ServiceIdentity[]? ServiceIdentities { get; }

    NodeIdentity[]? NodeIdentities { get; }
}

/// <summary>A policy or a role, which requests may link by ID or by name.</summary>
internal interface ILinkable
{
    string ID { get; }

    string Name { get; }
}

/// <param name="AuthMethod">The auth method whose login created the token.</param>
internal sealed record Token(
    string AccessorID, string SecretID, string Description, string[] Policies, bool Local,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] DateTime? ExpirationTime,
    DateTime CreateTime,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string[]? Roles = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] ServiceIdentity[]? ServiceIdentities = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] NodeIdentity[]? NodeIdentities = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? AuthMethod = null) : Confidential, IGrantee;

internal sealed record Policy(
    string ID, string Name, string Description, string Rules,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string[]? Datacenters) : ILinkable;

internal sealed record Role(
    string ID, string Name, string Description, string[] Policies,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] ServiceIdentity[]? ServiceIdentities,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] NodeIdentity[]? NodeIdentities) : IGrantee, ILinkable;

internal sealed record ServiceIdentity(
    string ServiceName, [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string[]? Datacenters);

internal sealed record NodeIdentity(string NodeName, string Datacenter);

internal sealed record AuthMethod(
    string Name, string Type, string DisplayName, string Description,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? MaxTokenTTL,
    string TokenLocality, JsonElement Config) : Confidential;

internal sealed record BindingRule(string ID, string Description, string AuthMethod, string Selector, string BindType, string BindName);
