using System.Text.Json;
using System.Text.Json.Serialization;

namespace Kapell.Consul.Tables;

// The JSON of these records is both what the store holds and what the API shows: do not rename a property.

/// <param name="Config">Settings for the proxy program; the catalog only keeps them.</param>
internal sealed record ServiceProxy(
    string DestinationServiceName,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? DestinationServiceID,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? LocalServiceAddress,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] int LocalServicePort,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] JsonElement? Config,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] Upstream[]? Upstreams)
{
    public const string Kind = "connect-proxy", SidecarSuffix = "-sidecar-proxy";

    public EmptyBlock MeshGateway { get; } = new();

    public EmptyBlock Expose { get; } = new();
}

/// <param name="DestinationType">service or prepared_query.</param>
internal sealed record Upstream(
    string DestinationType, string DestinationName,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Datacenter,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? LocalBindAddress,
    int LocalBindPort,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] JsonElement? Config)
{
    public EmptyBlock MeshGateway { get; } = new();
}

/// <summary>A block that Consul's answers always have, for a feature that Kapell lacks.</summary>
internal sealed record EmptyBlock;

internal sealed record ServiceConnect(bool Native);

internal sealed record Intention(
    string ID, string Description, string SourceName, string DestinationName, string Action, Dictionary<string, string> Meta,
    DateTime CreatedAt, DateTime UpdatedAt)
{
    public const string Wildcard = "*";

    public string SourceNS { get; } = "default";

    public string DestinationNS { get; } = "default";

    public string SourceType { get; } = "consul";

    public string DefaultAddr { get; } = "";

    public int DefaultPort { get; }

    /// <summary>The rank among the intentions that match a connection. The highest decides.</summary>
    public int Precedence => (SourceName, DestinationName) switch
    {
        (Wildcard, Wildcard) => 5,
        (_, Wildcard) => 6,
        (Wildcard, _) => 8,
        _ => 9,
    };

    public static bool Covers(string pattern, string service) =>
        pattern == Wildcard || pattern.Equals(service, StringComparison.OrdinalIgnoreCase);

    public override string ToString() =>
        $"{Action.ToUpperInvariant()} default/{SourceName} => default/{DestinationName} (ID: {ID}, Precedence: {Precedence})";
}

/// <summary>The public part of the mesh's CA. The private key has a row of its own, <see cref="Keys.SigningKey"/>.</summary>
/// <param name="Roots">The trusted roots. The last one is active.</param>
/// <param name="LeavesExpire">The latest expiry of the leaves that were signed under earlier settings.</param>
/// <param name="State">What a client has stored with <c>Config.test_state</c>. Nothing reads it but clients.</param>
internal sealed record Authority(string TrustDomain, string LeafCertTTL, string RootCertTTL, CaRoot[] Roots, DateTimeOffset LeavesExpire,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] Dictionary<string, string>? State = null);

/// <param name="CrossSigned">The root's key, certified by the previous root, for peers that have not seen the rotation yet.</param>
/// <param name="RetireAt">When a former root stops being trusted.</param>
internal sealed record CaRoot(string ID, string Certificate, string KeyType, int KeyBits, string? CrossSigned, DateTimeOffset? RetireAt);
