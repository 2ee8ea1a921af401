using System.Net;
using System.Text.Json;
using Kapell.Base;
using Kapell.Consul.Tables;
using Kapell.Transport.Names;

namespace Kapell.Consul.Discovery;

/// <summary>The address or host name at which DNS shows a node or an instance.</summary>
/// <param name="Address">Null if the host is a name.</param>
/// <param name="IsNodeAddress">True if the node's own name resolves to it.</param>
internal sealed record ZoneHost(string Name, IPAddress? Address, bool IsNodeAddress);

/// <param name="Seconds">The prepared query's own TTL; null for that of the service.</param>
internal sealed record QueryResult(string Service, string Datacenter, int? Seconds);

/// <summary>A node, or an instance of a service, as DNS needs it. Immutable.</summary>
internal sealed class ZoneEntry
{
    private readonly ZoneHost _ipv4, _ipv6, _any;

    /// <param name="json">A node, or an item of <c>health/service</c>.</param>
    /// <param name="isOnWan">Says whether a data centre's WAN addresses count.</param>
    private ZoneEntry(JsonElement json, Func<string, bool> isOnWan, QueryResult? query = null)
    {
        IsInstance = json.TryGetProperty("Checks", out JsonElement checks);
        Service? service = IsInstance ? json.GetProperty("Service").Deserialize(RecordJson.Default.Service) : null;
        Node = (IsInstance ? json.GetProperty(nameof(Node)) : json).Deserialize(RecordJson.Default.Node)!;
        Query = query;
        Health = Check.HealthOf(IsInstance ? checks.EnumerateArray().Select(static check => check.GetProperty("Status").GetString()) : []);
        Weight = (ushort)((Health == Check.Warning ? service?.Weights.Warning : service?.Weights.Passing) ?? 0);

        bool usesWan = isOnWan(Node.Datacenter);
        Port = (ushort)(usesWan && service?.TaggedAddresses?.GetValueOrDefault("wan") is { Port: > 0 } wan ? wan.Port : service?.Port ?? 0);
        ZoneHost Choose(params string[] families) => HostOf(service, usesWan
            ? [.. families.SelectMany(static family => (string[])["wan" + family, "lan" + family]), "wan"]
            : [.. families.Select(static family => "lan" + family)]);
        (_ipv4, _ipv6, _any) = (Choose("_ipv4"), Choose("_ipv6"), Choose("_ipv6", "_ipv4"));
        Metadata = [.. (Node.Meta ?? []).Select(static pair => new TextData(TextOf(pair.Key, pair.Value)))];
    }

    public Node Node { get; }

    public bool IsInstance { get; }

    public string Health { get; }

    public ushort Port { get; }

    public ushort Weight { get; }

    public TextData[] Metadata { get; }

    /// <summary>The prepared query that has chosen this instance, and its place in the order.</summary>
    public QueryResult? Query { get; }

    /// <summary>Reads an answer of <c>health/service</c>, <c>catalog/node</c>, <c>catalog/nodes</c> or a prepared query.</summary>
    public static ZoneEntry[] Parse(byte[] body, Func<string, bool> isOnWan)
    {
        JsonElement answer = JsonElement.Parse(body);
        if (answer.ValueKind != JsonValueKind.Object)
        {
            return answer.ValueKind == JsonValueKind.Null ? [] : [.. answer.EnumerateArray().Select(item => new ZoneEntry(item, isOnWan))];
        }

        if (!answer.TryGetProperty("Nodes", out JsonElement chosen))
        {
            return [new ZoneEntry(answer.GetProperty(nameof(Node)), isOnWan)];
        }

        string ttl = answer.GetProperty("DNS").GetProperty("TTL").ToString();
        QueryResult result = new(answer.GetProperty("Service").ToString(), answer.GetProperty("Datacenter").ToString(),
            ttl.Length > 0 ? (int)GoDuration.Parse(ttl).TotalSeconds : null);
        return [.. chosen.EnumerateArray().Select(item => new ZoneEntry(item, isOnWan, result))];
    }

    /// <summary>Returns the host for a question. One that is the question's own name would be a loop, and means the node.</summary>
    public ZoneHost HostFor(string name, DnsType type)
    {
        ZoneHost host = type switch
        {
            DnsType.A => _ipv4,
            DnsType.Aaaa => _ipv6,
            _ => _any,
        };
        return host.Name == name ? HostOf(null, []) : host;
    }

    // RFC 1464 quotes a key's equals signs and spaces, which metadata cannot have, and a value's backquotes.
    private static string TextOf(string key, string value)
    {
        string text = key.StartsWith("rfc1035-", StringComparison.OrdinalIgnoreCase) && value.Length > 0 ? value
            : $"{key}={value.Replace("`", "``", StringComparison.Ordinal)}";
        return System.Text.Encoding.Latin1.GetString(System.Text.Encoding.UTF8.GetBytes(text));
    }

    /// <param name="tags">The tagged addresses that come before the plain one, best first.</param>
    private ZoneHost HostOf(Service? service, string[] tags)
    {
        static string? First(IEnumerable<string?> addresses) => addresses.FirstOrDefault(static address => !string.IsNullOrEmpty(address));
        string? own = First(tags.Select(tag => service?.TaggedAddresses?.GetValueOrDefault(tag)?.Address).Append(service?.Address));
        string host = own ?? First(tags.Select(tag => Node.TaggedAddresses?.GetValueOrDefault(tag))) ?? Node.Address;
        IPAddress? address = IPAddress.TryParse(host, out IPAddress? ip) && ip.IsIPv4MappedToIPv6 ? ip.MapToIPv4() : ip;
        return new ZoneHost(host.TrimEnd('.').ToLowerInvariant(), address, own is null && host == Node.Address);
    }
}
