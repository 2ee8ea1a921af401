using Kapell.Machinery;

namespace Kapell.Network.Dns;

/// <summary>The zone's objects as loaded from the state file that an earlier process wrote.</summary>
internal sealed class KnownZone(ZoneSnapshot known) : IZoneObjects
{
    private readonly HashSet<string> _namespaces = [.. known.Namespaces.Select(static n => n.Name)];
    private readonly Dictionary<ObjectKey, KubeObject> _services = known.Services.ToDictionary(static s => s.Key);
    private readonly ILookup<string, KubeObject> _servicesByAddress = Index(known.Services, ZoneObjects.AddressesOfService);
    private readonly ILookup<string, KubeObject> _slicesByAddress = Index(known.Slices, ZoneObjects.AddressesOfSlice);
    private readonly ILookup<string, KubeObject> _slicesByService = Index(known.Slices, ZoneObjects.ServiceOfSlice);

    public KubeObject? Custom { get; } = known.Custom;

    public bool HasNamespace(string name) => _namespaces.Contains(name);

    public KubeObject? Service(ObjectKey key) => _services.GetValueOrDefault(key);

    public IReadOnlyList<KubeObject> Slices(ObjectKey service) => [.. _slicesByService[service.ToString()]];

    public IReadOnlyList<KubeObject> ServicesAt(string address) => [.. _servicesByAddress[address]];

    public IReadOnlyList<KubeObject> SlicesAt(string address) => [.. _slicesByAddress[address]];

    private static ILookup<string, KubeObject> Index(IReadOnlyList<KubeObject> objects, Func<KubeObject, IEnumerable<string>> values) =>
        objects.SelectMany(o => values(o).Select(v => (Value: v, Object: o))).ToLookup(static p => p.Value, static p => p.Object,
            StringComparer.Ordinal);
}
