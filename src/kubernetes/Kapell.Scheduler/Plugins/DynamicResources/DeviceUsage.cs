using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Scheduler.Plugins.DynamicResources;

/// <summary>The devices, and the shares of devices, that are allocated to claims. Allocations with admin access are ignored.</summary>
internal sealed class DeviceUsage
{
    private readonly HashSet<DeviceId> _exclusive = [];
    private readonly HashSet<DeviceId> _shared = [];
    private readonly Dictionary<(DeviceId Device, string Capacity), Quantity> _consumed = [];

    /// <param name="allocations">The status.allocation of each claim.</param>
    public DeviceUsage(IEnumerable<JsonElement> allocations)
    {
        foreach (JsonElement result in allocations.SelectMany(Allocation.ResultsOf).Where(static r => !r.Bool("adminAccess")))
        {
            DeviceId id = new(result.Text("driver"), result.Text("pool"), result.Text("device"));
            (result.Has("shareID") ? _shared : _exclusive).Add(id);
            foreach (JsonProperty amount in DeviceCapacity.Entries(result.Get("consumedCapacity")))
            {
                _consumed[(id, amount.Name)] = Consumed(id, amount.Name).Add(DeviceCapacity.Read(amount.Value));
            }
        }
    }

    public bool IsExclusive(DeviceId device) => _exclusive.Contains(device);

    public bool IsUsed(DeviceId device) => _exclusive.Contains(device) || _shared.Contains(device);

    public Quantity Consumed(DeviceId device, string capacity) => _consumed.GetValueOrDefault((device, capacity), Quantity.Zero);
}
