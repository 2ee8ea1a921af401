using System.Text.Json;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Machinery;

namespace Kapell.Network.Dns;

/// <summary>The zone's objects, served from informer caches.</summary>
internal sealed class ZoneObjects : IZoneObjects
{
    private const string AddressIndex = "address";
    private const string ServiceIndex = "service";
    private readonly Informer _namespaces;
    private readonly Informer _services;
    private readonly Informer _slices;

    public ZoneObjects(InformerFactory informers)
    {
        _namespaces = informers.For(Resources.Namespaces, InformerOptions.Everything with { MetadataOnly = true });
        _services = informers.For(Resources.Services);
        _slices = informers.For(Resources.EndpointSlices);
        _services.AddIndex(AddressIndex, AddressesOfService);
        _slices.AddIndex(AddressIndex, AddressesOfSlice);
        _slices.AddIndex(ServiceIndex, ServiceOfSlice);
    }

    /// <summary>Registers a callback that the informers' loops call after each change.</summary>
    public void OnChange(Action changed)
    {
        foreach (Informer informer in (Informer[])[_namespaces, _services, _slices])
        {
            informer.AddHandler(InformerHandler.ForAll(_ => changed()));
        }
    }

    public ZoneSnapshot Snapshot() => new(_namespaces.List(), _services.List(), _slices.List());

    public bool HasSynced => _namespaces.HasSynced && _services.HasSynced && _slices.HasSynced;

    public bool HasNamespace(string name) => _namespaces.Get(new ObjectKey("", name)) is not null;

    public KubeObject? Service(ObjectKey key) => _services.Get(key);

    public IReadOnlyList<KubeObject> Slices(ObjectKey service) => _slices.Store.ByIndex(ServiceIndex, service.ToString());

    public IReadOnlyList<KubeObject> ServicesAt(string address) => _services.Store.ByIndex(AddressIndex, address);

    public IReadOnlyList<KubeObject> SlicesAt(string address) => _slices.Store.ByIndex(AddressIndex, address);

    public static IEnumerable<string> AddressesOfService(KubeObject service) => Texts(service.Spec.Items("clusterIPs"));

    public static IEnumerable<string> AddressesOfSlice(KubeObject slice) =>
        slice.Root.Items("endpoints").SelectMany(static e => Texts(e.Items("addresses"))).Distinct();

    public static IEnumerable<string> ServiceOfSlice(KubeObject slice) =>
        slice.Labels.TryGetValue("kubernetes.io/service-name", out string? name) ? [new ObjectKey(slice.Namespace, name).ToString()] : [];

    private static IEnumerable<string> Texts(IEnumerable<JsonElement> items) =>
        items.Where(i => i.ValueKind == JsonValueKind.String).Select(i => i.GetString()!);
}
