using System.Text.Json;
using Kapell.Cel.Functions;
using Kapell.Cel.Values;
using Kapell.Core.Devices;
using Kapell.Core.Nodes;
using Kapell.Machinery;

namespace Kapell.Scheduler.Plugins.DynamicResources;

/// <summary>The unique identity of a device: driver, pool and name.</summary>
internal readonly record struct DeviceId(string Driver, string Pool, string Name);

/// <summary>A device in a ResourceSlice.</summary>
/// <param name="places">The object with nodeName, nodeSelector or allNodes: the slice, or with perDeviceNodeSelection the device.</param>
/// <param name="rules">All DeviceTaintRules.</param>
internal sealed class Device(DeviceId id, JsonElement device, JsonElement places, IReadOnlyList<KubeObject> rules)
{
    private DeviceFields? _fields;

    public DeviceId Id => id;

    /// <summary>The device's entry in its slice.</summary>
    public JsonElement Body => device;

    /// <summary>True if several requests can each get a share of the device's capacity.</summary>
    public bool IsShared => device.Bool("allowMultipleAllocations");

    public string NodeName => places.Text("nodeName");

    /// <summary>The term of the device's node selector. The API allows exactly one.</summary>
    public JsonElement NodeTerm => places.Get("nodeSelector").Items("nodeSelectorTerms").FirstOrDefault();

    /// <summary>The taints from the driver and from DeviceTaintRules.</summary>
    public IEnumerable<Taint> Taints => device.Items("taints")
        .Concat(rules.Where(r => DeviceTaintRule.Selects(r, id.Driver, id.Pool, id.Name)).Select(static r => r.Spec.Get("taint")))
        .Select(Taint.From);

    /// <summary>The value of the variable <c>device</c> in CEL selectors.</summary>
    public CelMap Fields => _fields ??= new DeviceFields(new(StringComparer.Ordinal)
    {
        ["driver"] = id.Driver, ["attributes"] = ByDomain("attributes"), ["capacity"] = ByDomain("capacity"),
        ["allowMultipleAllocations"] = IsShared,
    });

    public bool IsReachedFrom(KubeObject node) => NodeName.Length > 0 ? NodeName == node.Name
        : places.Bool("allNodes") || (NodeTerm.ValueKind == JsonValueKind.Object && NodeSelectorTerm.From(NodeTerm).Matches(node));

    /// <summary>Returns the value of a fully qualified attribute (<c>domain/name</c>), or null.</summary>
    public object? Attribute(string name) =>
        Values("attributes").Where(a => $"{a.Domain}/{a.Name}" == name).Select(static a => a.Value).FirstOrDefault();

    private DeviceFields ByDomain(string field)
    {
        Dictionary<string, object?> domains = new(StringComparer.Ordinal);
        foreach (IGrouping<string, (string Domain, string Name, object? Value)> domain in Values(field).GroupBy(static a => a.Domain))
        {
            domains.Add(domain.Key, new DeviceFields(domain.ToDictionary(static a => a.Name, static a => a.Value, StringComparer.Ordinal)));
        }

        return new DeviceFields(domains) { Missing = DeviceFields.Empty }; // an unknown domain yields an empty map
    }

    /// <summary>Lists the attributes or capacities. Unqualified names belong to the driver's domain.</summary>
    private IEnumerable<(string Domain, string Name, object? Value)> Values(string field)
    {
        JsonElement all = device.Get(field);
        foreach (JsonProperty item in all.ValueKind == JsonValueKind.Object ? all.EnumerateObject() : [])
        {
            int slash = item.Name.IndexOf('/', StringComparison.Ordinal);
            object? value = item.Value.EnumerateObject().Select(static v => Read(v.Name, v.Value))
                .FirstOrDefault(static v => v is not null);
            yield return (slash < 0 ? id.Driver : item.Name[..slash], item.Name[(slash + 1)..], value);
        }
    }

    private static object? Read(string kind, JsonElement value) => kind switch
    {
        "int" => value.TryGetInt64(out long number) ? number : null,
        "bool" => value.ValueKind == JsonValueKind.True,
        "string" => value.GetString(),
        "version" => SemanticVersion.Parse(value.GetString() ?? ""),
        "value" => Quantity.TryParse(value.ValueKind == JsonValueKind.String ? value.GetString() : value.GetRawText(), out Quantity amount)
            ? amount : null,
        _ => null,
    };
}
