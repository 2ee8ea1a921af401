using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Scheduler.Plugins.DynamicResources;

/// <summary>Collects the devices that are available to one node from the resource pools.</summary>
/// <remarks>Kubernetes: staging/src/k8s.io/dynamic-resource-allocation/structured/internal/stable/pools_stable.go</remarks>
internal sealed class DevicePools
{
    private const string ByNode = "node";
    private const string ByPool = "pool";
    private readonly List<string> _unfinished = [];
    private readonly Dictionary<(string Driver, string Pool), KubeObject[]> _complete = [];

    public DevicePools(DeviceSources from, KubeObject node)
    {
        IReadOnlyList<KubeObject> rules = from.TaintRules.List();
        List<Device> reached = [];
        foreach (string name in from.Slices.Store.ByIndex(ByNode, node.Name).Concat(from.Slices.Store.ByIndex(ByNode, ""))
            .Select(PoolOf).Distinct())
        {
            // A driver updates a pool by publishing slices of a higher generation. The pool is incomplete until all have arrived.
            KubeObject[] newest = [.. from.Slices.Store.ByIndex(ByPool, name).GroupBy(static s => s.Spec.Get("pool").Long("generation"))
                .MaxBy(static g => g.Key) ?? Enumerable.Empty<KubeObject>()];
            Device[] devices = [.. newest.SelectMany(s => DevicesOf(s, rules)).Where(d => d.IsReachedFrom(node))];
            if (devices.Length == 0)
            {
                continue;
            }

            if (newest.Length == newest[0].Spec.Get("pool").Long("resourceSliceCount"))
            {
                _complete[(devices[0].Id.Driver, devices[0].Id.Pool)] = newest;
            }
            else
            {
                _unfinished.Add(name);
            }

            if (devices.DistinctBy(static d => d.Id).Count() == devices.Length)
            {
                reached.AddRange(devices); // a pool with duplicate device names is invalid and is skipped
            }
        }

        Devices = [.. reached.OrderBy(static d => d.Body.Items("bindingConditions").Any())];
    }

    /// <summary>The devices in the order in which they are tried: those that need no preparation before the binding come first.</summary>
    public IReadOnlyList<Device> Devices { get; }

    /// <summary>The incomplete pools. While there is one, allocationMode All cannot be satisfied.</summary>
    public IReadOnlyList<string> Unfinished => _unfinished;

    /// <summary>Adds the indexes that the constructor reads.</summary>
    public static void Index(DeviceSources from)
    {
        from.Slices.AddIndex(ByNode, static s => [s.Spec.Text("nodeName")]);
        from.Slices.AddIndex(ByPool, static s => [PoolOf(s)]);
    }

    /// <summary>True if the pool's shared counters suffice for a partitionable device in addition to those in use (KEP-4815).</summary>
    public bool HasCountersFor(Device device, Func<DeviceId, bool> isUsed)
    {
        if (!device.Body.Items("consumesCounters").Any())
        {
            return true;
        }

        if (!_complete.TryGetValue((device.Id.Driver, device.Id.Pool), out KubeObject[]? slices))
        {
            return false; // a missing slice may hold the counters, or devices that consume them
        }

        ILookup<(string, string), Quantity> available = slices.SelectMany(static s => Counters(s.Spec.Items("sharedCounters"), "name"))
            .ToLookup(static c => c.Key, static c => c.Amount);
        ILookup<(string, string), Quantity> needed = slices.SelectMany(static s => s.Spec.Items("devices"))
            .Where(d => d.Text("name") == device.Id.Name || isUsed(device.Id with { Name = d.Text("name") }))
            .SelectMany(static d => Counters(d.Items("consumesCounters"), "counterSet")).ToLookup(static c => c.Key, static c => c.Amount);
        return Counters(device.Body.Items("consumesCounters"), "counterSet").All(c =>
            available[c.Key].Any(all => needed[c.Key].Aggregate(static (sum, one) => sum.Add(one)) <= all));
    }

    private static IEnumerable<((string Set, string Counter) Key, Quantity Amount)> Counters(IEnumerable<JsonElement> sets, string field) =>
        sets.SelectMany(set => DeviceCapacity.Entries(set.Get("counters"))
            .Select(c => ((set.Text(field), c.Name), DeviceCapacity.Read(c.Value.Get("value")))));

    private static string PoolOf(KubeObject slice) => $"{slice.Spec.Text("driver")}/{slice.Spec.Get("pool").Text("name")}";

    private static IEnumerable<Device> DevicesOf(KubeObject slice, IReadOnlyList<KubeObject> rules)
    {
        JsonElement spec = slice.Spec;
        string driver = spec.Text("driver"), pool = spec.Get("pool").Text("name");
        bool areScattered = spec.Bool("perDeviceNodeSelection");
        return spec.Items("devices").Select(d => new Device(new DeviceId(driver, pool, d.Text("name")), d, areScattered ? d : spec, rules));
    }
}
