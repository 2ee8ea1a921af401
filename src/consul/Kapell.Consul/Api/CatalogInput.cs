using System.Net;
using System.Text.Json;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;

namespace Kapell.Consul.Api;

/// <summary>Reads and checks the nodes, services and checks in a request or in the configuration.</summary>
internal static class CatalogInput
{
    private const int NameLengthMax = 512, MetaPairsMax = 64, MetaKeyMax = 128, MetaValueMax = 512, WeightMax = 65535;

    public static Node NodeOf(Fields fields, string datacenter, string metaField) => new(fields.Text("ID"), Name(fields, "Node"),
        fields.Text("Address"), fields.Text("Datacenter") is { Length: > 0 } given ? given : datacenter, fields.Map("TaggedAddresses"),
        Meta(fields.Map(metaField), "Invalid Node Meta"));

    public static Service ServiceOf(Fields fields)
    {
        Fields connect = fields.Block("Connect");
        ConsulException.ThrowIf(connect.Has("SidecarService"), "SidecarService needs an agent: use /v1/agent/service/register", 400);
        return PlainServiceOf(fields, "Service").WithMesh(fields, connect);
    }

    /// <summary>Reads a service without the fields of the mesh.</summary>
    /// <param name="nameField">The catalog calls the name Service, an agent Name.</param>
    public static Service PlainServiceOf(Fields fields, string nameField)
    {
        fields.Skip("CreateIndex", "ModifyIndex", "ContentHash");
        (string name, string address) = (Name(fields, nameField), fields.Text("Address"));
        if (IPAddress.TryParse(address.Trim('[', ']'), out IPAddress? ip) && (ip.Equals(IPAddress.Any) || ip.Equals(IPAddress.IPv6Any)))
        {
            throw ConsulException.BadRequest("Invalid service address");
        }

        // The catalog takes zero weights as none: older Go clients always send them.
        Fields block = fields.Block("Weights");
        Weights weights = new(block.Number("Passing"), block.Number("Warning"));
        weights = !fields.Has("Weights") || (nameField == "Service" && weights == new Weights(0, 0)) ? Weights.Default : weights;
        ConsulException.ThrowIf(weights.Passing < 1, "Invalid Weights: Passing must be greater than 0", 400);
        ConsulException.ThrowIf(weights.Warning < 0, "Invalid Weights: Warning must be greater or equal than 0", 400);
        ConsulException.ThrowIf(Math.Max(weights.Passing, weights.Warning) > WeightMax,
            $"Invalid Weights: DNS Weight must be between 0 and {WeightMax}", 400);
        Dictionary<string, ServiceAddress> tagged = fields.Labelled("TaggedAddresses").DistinctBy(static a => a.Label)
            .OrderBy(static a => a.Label, StringComparer.Ordinal)
            .ToDictionary(static a => a.Label, static a => new ServiceAddress(a.Block.Text("Address"), a.Block.Number("Port")));
        string id = Name(fields, "ID") is { Length: > 0 } given ? given : name;
        int port = fields.Number("Port");
        ConsulException.ThrowIf(port is < 0 or > ushort.MaxValue, "Invalid service port", 400);
        return new Service(id, name, fields.Texts("Tags"), address, tagged.Count > 0 ? tagged : null,
            Meta(fields.Map("Meta"), "Invalid Service Meta"), port, weights, fields.Switch("EnableTagOverride"),
            SocketPath: fields.OptionalText("SocketPath"), Locality: fields.Map("Locality"));
    }

    public static Check CheckOf(Fields fields, string node)
    {
        fields.Skip("CreateIndex", "ModifyIndex", "ServiceName", "ServiceTags");
        Dictionary<string, JsonElement> definition = fields.Entries("Definition").DistinctBy(static e => e.Name)
            .Where(static e => !Fields.IsEmpty(e.Value)).ToDictionary(static e => e.Name, static e => e.Value);
        string status = fields.Text("Status") is { Length: > 0 } given ? given : Check.Critical;
        string type = fields.Text("Type") switch
        {
            "" when definition.ContainsKey("HTTP") => "http",
            "" when definition.ContainsKey("TCP") => "tcp",
            string other => other,
        };
        return new Check(Name(fields, "Node") is { Length: > 0 } named ? named : node,
            Name(fields, "CheckID") is { Length: > 0 } id ? id : Name(fields, "Name"), fields.Text("Name"), status, fields.Text("Notes"),
            fields.Text("Output"), fields.Text("ServiceID"), "", [], type, definition);
    }

    /// <summary>Reads a name that becomes part of a row's key.</summary>
    public static string Name(Fields fields, string field) =>
        fields.Text(field) is { Length: <= NameLengthMax } name && !name.Contains('\0')
        ? name : throw ConsulException.BadRequest($"{field} may have at most {NameLengthMax} characters, and no NUL");

    public static Dictionary<string, string>? Meta(Dictionary<string, string>? meta, string refusal)
    {
        if (meta?.Count > MetaPairsMax)
        {
            throw ConsulException.BadRequest($"{refusal}: Node metadata cannot contain more than {MetaPairsMax} key/value pairs");
        }

        foreach ((string key, string value) in meta ?? [])
        {
            string? fault = key.Length switch
            {
                0 => "Key cannot be blank",
                _ when !key.All(static c => char.IsAsciiLetterOrDigit(c) || c is '_' or '-') => "Key contains invalid characters",
                > MetaKeyMax => $"Key is too long (limit: {MetaKeyMax} characters)",
                _ when value.Length > MetaValueMax => $"Value is too long (limit: {MetaValueMax} characters)",
                _ => null,
            };
            if (fault is not null)
            {
                throw ConsulException.BadRequest($"{refusal}: Couldn't load metadata pair ('{key}', '{value}'): {fault}");
            }
        }

        return meta;
    }
}
