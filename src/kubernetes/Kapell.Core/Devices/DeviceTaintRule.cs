using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Core.Devices;

/// <summary>Decides which devices a DeviceTaintRule applies to.</summary>
public static class DeviceTaintRule
{
    /// <summary>True if the rule has a deviceSelector, and each field of the selector is absent or equal to the device's.</summary>
    public static bool Selects(KubeObject rule, string driver, string pool, string device)
    {
        JsonElement selector = rule.Spec.Get("deviceSelector");
        bool Fits(string field, string value) => !selector.Has(field) || selector.Text(field) == value;
        return selector.ValueKind == JsonValueKind.Object && Fits("driver", driver) && Fits("pool", pool) && Fits("device", device);
    }
}
