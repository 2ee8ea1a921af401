using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Scheduler.Plugins.DynamicResources;

/// <summary>Collects the devices that are available to one node from the resource pools.</summary>
/// <remarks>Kubernetes: staging/src/k8s.io/dynamic-resource-allocation/structured/internal/stable/pools_stable.go</remarks>
internal sealed class DevicePools
{
    private readonly List<Device> _devices = [];
    private readonly List<string> _unfinished = [];

    public DevicePools(IReadOnlyList<KubeObject> slices, KubeObject node)
    {
        foreach (IGrouping<(string Driver, string Pool), KubeObject> pool in slices.Where(s => Reached(s, node).Any())
            .GroupBy(static s => (s.Spec.Text("driver"), s.Spec.Get("pool").Text("name"))))
        {
            // A driver updates a pool by publishing slices of a higher generation. The pool is incomplete until all have arrived.
            long generation = pool.Max(static s => s.Spec.Get("pool").Long("generation"));
            KubeObject[] newest = [.. pool.Where(s => s.Spec.Get("pool").Long("generation") == generation)];
            Device[] devices = [.. newest.SelectMany(s => Reached(s, node))];
            if (newest.Length != newest[0].Spec.Get("pool").Long("resourceSliceCount"))
            {
                _unfinished.Add($"{pool.Key.Driver}/{pool.Key.Pool}");
            }

            if (devices.DistinctBy(static d => d.Id).Count() == devices.Length)
            {
                _devices.AddRange(devices); // a pool with duplicate device names is invalid and is skipped
            }
        }
    }

    public IReadOnlyList<Device> Devices => _devices;

    /// <summary>The incomplete pools. While there is one, allocationMode All cannot be satisfied.</summary>
    public IReadOnlyList<string> Unfinished => _unfinished;

    private static IEnumerable<Device> Reached(KubeObject slice, KubeObject node)
    {
        JsonElement spec = slice.Spec;
        string driver = spec.Text("driver"), pool = spec.Get("pool").Text("name");
        bool areScattered = spec.Bool("perDeviceNodeSelection");
        return spec.Items("devices").Where(IsWhole)
            .Select(d => new Device(new DeviceId(driver, pool, d.Text("name")), d, areScattered ? d : spec))
            .Where(d => d.IsReachedFrom(node));
    }

    /// <summary>False for partitionable devices and devices with binding conditions, which this scheduler does not allocate.</summary>
    private static bool IsWhole(JsonElement device) => !device.Items("consumesCounters").Any() && !device.Items("bindingConditions").Any();
}
