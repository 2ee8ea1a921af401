using Kapell.Cel.Values;

namespace Kapell.Scheduler.Plugins.DynamicResources;

/// <summary>A CEL map of device fields, attributes or capacities.</summary>
internal sealed class DeviceFields(Dictionary<string, object?> fields) : CelMap
{
    public static readonly DeviceFields Empty = new([]);

    /// <summary>The value returned for unknown keys; null if an unknown key is an error.</summary>
    public DeviceFields? Missing { get; init; }

    public override int Count => fields.Count;

    public override IEnumerable<object> Keys => fields.Keys;

    public override bool TryGet(object key, out object? value)
    {
        value = null;
        if (key is string name && fields.TryGetValue(name, out value))
        {
            return true;
        }

        value = Missing;
        return Missing is not null;
    }
}
