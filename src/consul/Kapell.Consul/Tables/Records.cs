using System.Net;
using System.Text.Json;
using System.Text.Json.Serialization;

namespace Kapell.Consul.Tables;

// The JSON of these records is both what the store holds (format 1) and what the API shows: do not rename a property.
internal sealed record Node(
    string ID, [property: JsonPropertyName("Node")] string Name, string Address, string Datacenter,
    Dictionary<string, string>? TaggedAddresses, Dictionary<string, string>? Meta)
{
    /// <summary>True for the pair of metadata that Consul gives each node of the default network segment. All nodes match it.</summary>
    public static bool IsDefaultSegment(string key, string value) => key == "consul-network-segment" && value.Length == 0;
}

internal sealed record Service(
    string ID, [property: JsonPropertyName("Service")] string Name, string[] Tags, string Address,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] Dictionary<string, ServiceAddress>? TaggedAddresses,
    Dictionary<string, string>? Meta, int Port, Weights Weights, bool EnableTagOverride,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Kind = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] ServiceProxy? Proxy = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] ServiceConnect? Connect = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? SocketPath = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] Dictionary<string, string>? Locality = null);

internal sealed record ServiceAddress(string Address, int Port);

internal sealed record Weights(int Passing, int Warning)
{
    public static Weights Default { get; } = new(1, 1);
}

/// <param name="Definition">How an external program is to run the check; the catalog only keeps it.</param>
internal sealed record Check(
    string Node, string CheckID, string Name, string Status, string Notes, string Output, string ServiceID, string ServiceName,
    string[] ServiceTags, string Type, Dictionary<string, JsonElement> Definition)
{
    public const string Passing = "passing", Warning = "warning", Critical = "critical";

    /// <summary>The ID of the check that says whether a node's agent lives.</summary>
    public const string Alive = "serfHealth";

    public static bool IsStatus(string status) => status is Passing or Warning or Critical;

    /// <summary>Returns an instance's health, for DNS and the web page: the worst status of its own checks and its node's.</summary>
    public static string HealthOf(IEnumerable<string?> statuses)
    {
        string health = Passing;
        foreach (string? status in statuses.Where(static status => status != Passing))
        {
            health = status == Warning && health != Critical ? Warning : Critical;
        }

        return health;
    }
}

/// <param name="LockDelay">In nanoseconds.</param>
internal sealed record Session(
    string ID, string Name, string Node, long LockDelay, string Behavior, string TTL, string[] NodeChecks, SessionCheck[]? ServiceChecks);

internal sealed record SessionCheck(string ID, string Namespace = "");

/// <summary>The time until which a key cannot be acquired, after its holder's session ended.</summary>
internal sealed record LockDelay(DateTimeOffset Until);

/// <param name="Payload">In base64.</param>
internal sealed record UserEvent(
    string ID, string Name, string? Payload, string NodeFilter, string ServiceFilter, string TagFilter, int Version, ulong LTime);

/// <summary>An agent.</summary>
/// <param name="Port">The port for other agents.</param>
/// <param name="StorePort">The port of a server's Raft member; 0 for a client.</param>
/// <param name="StoreMember">The name of a server's Raft member; empty for a client.</param>
internal sealed record Member(string ID, string Name, string Address, int Port, int StorePort, string StoreMember, MemberStatus Status)
    : IJsonOnDeserialized
{
    /// <summary>The address for other data centres; null if it is <see cref="Address"/>.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string? WanAddress { get; init; }

    /// <summary>The port at <see cref="WanAddress"/>; null if it is <see cref="Port"/>.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public int? WanPort { get; init; }

    /// <summary>How long the node stays in the catalog after the agent has failed; null leaves it to the leader.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public TimeSpan? ReconnectTimeout { get; init; }

    [JsonIgnore]
    public string Endpoint => At(Port);

    [JsonIgnore]
    public string StoreEndpoint => At(StorePort);

    /// <summary>Returns the server as other data centres reach it.</summary>
    public Member OnWan() => this with { Address = WanAddress ?? Address, Port = WanPort ?? Port };

    void IJsonOnDeserialized.OnDeserialized()
    {
        if (ID is null || StoreMember is null || string.IsNullOrEmpty(Name) || Name.Any(char.IsControl)
            || !IPAddress.TryParse(Address, out _) || !IPAddress.TryParse(WanAddress ?? Address, out _)
            || (uint)(Port | StorePort | (WanPort ?? 0)) > ushort.MaxValue || ReconnectTimeout?.Ticks is <= 0 or > long.MaxValue / 2)
        {
            throw new JsonException("a member needs a name, an IP address and ports");
        }
    }

    private string At(int port) => Address.Contains(':', StringComparison.Ordinal) ? $"[{Address}]:{port}" : $"{Address}:{port}";
}

/// <summary>The numbers are those of Consul's API.</summary>
internal enum MemberStatus
{
    Alive = 1,
    Left = 3,
    Failed = 4,
}

/// <summary>Another data centre.</summary>
internal sealed record Datacenter(string Name, Member[] Servers);

[JsonSerializable(typeof(AutopilotSettings))]
[JsonSerializable(typeof(Node))]
[JsonSerializable(typeof(Service))]
[JsonSerializable(typeof(Check))]
[JsonSerializable(typeof(Session))]
[JsonSerializable(typeof(LockDelay))]
[JsonSerializable(typeof(UserEvent))]
[JsonSerializable(typeof(Datacenter))]
[JsonSerializable(typeof(Token))]
[JsonSerializable(typeof(Policy))]
[JsonSerializable(typeof(Role))]
[JsonSerializable(typeof(AuthMethod))]
[JsonSerializable(typeof(BindingRule))]
[JsonSerializable(typeof(PreparedQuery))]
[JsonSerializable(typeof(Intention))]
[JsonSerializable(typeof(Authority))]
[JsonSerializable(typeof(ConfigEntry))]
internal sealed partial class RecordJson : JsonSerializerContext;
