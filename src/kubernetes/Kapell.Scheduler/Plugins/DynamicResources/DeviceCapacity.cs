using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Scheduler.Plugins.DynamicResources;

/// <summary>Computes how much of a device's capacity a request consumes (KEP-5075). Pure.</summary>
internal static class DeviceCapacity
{
    /// <summary>
    /// Returns the amount of each of the device's capacities that the request would get; null if the device can never satisfy it.
    /// </summary>
    public static Dictionary<string, Quantity>? Consumed(Device device, DeviceRequest request)
    {
        Dictionary<string, Quantity> asked = new(StringComparer.Ordinal), consumed = new(StringComparer.Ordinal);
        foreach (JsonProperty item in Entries(request.Body.Get("capacity", "requests")))
        {
            asked[Qualified(item.Name, device)] = Read(item.Value);
        }

        foreach (JsonProperty capacity in Entries(device.Body.Get("capacity")))
        {
            Quantity all = Read(capacity.Value.Get("value"));
            JsonElement policy = capacity.Value.Get("requestPolicy");
            Quantity? amount = asked.Remove(Qualified(capacity.Name, device), out Quantity wanted) ? RoundUp(wanted, policy)
                : policy.Has("default") ? Read(policy.Get("default")) : all;
            if (amount is not { } granted || granted > all)
            {
                return null;
            }

            consumed[capacity.Name] = granted;
        }

        return asked.Count == 0 ? consumed : null; // a name that is left over is a capacity that the device lacks
    }

    public static IEnumerable<JsonProperty> Entries(JsonElement map) => map.ValueKind == JsonValueKind.Object ? map.EnumerateObject() : [];

    /// <summary>Reads a quantity that is written as a string or a number; zero if it is absent.</summary>
    public static Quantity Read(JsonElement amount) => Quantity.TryParse(amount.ToString(), out Quantity value) ? value : Quantity.Zero;

    private static string Qualified(string name, Device device) =>
        name.Contains('/', StringComparison.Ordinal) ? name : $"{device.Id.Driver}/{name}";

    /// <summary>Returns the smallest amount that the policy allows and that covers the request; null if there is none.</summary>
    private static Quantity? RoundUp(Quantity wanted, JsonElement policy)
    {
        if (policy.Items("validValues").Any())
        {
            return policy.Items("validValues").Select(Read).Where(v => v >= wanted).OrderBy(static v => v.ToDouble())
                .Select(static v => (Quantity?)v).FirstOrDefault();
        }

        JsonElement range = policy.Get("validRange");
        Quantity min = Read(range.Get("min")), amount = wanted < min ? min : wanted;
        long step = Read(range.Get("step")).MilliValue;
        if (step > 0 && amount.Sub(min).MilliValue % step is > 0 and var rest)
        {
            amount = amount.Add(Quantity.FromMilliValue(step - rest, amount.Format));
        }

        return range.Has("max") && amount > Read(range.Get("max")) ? null : amount;
    }
}
