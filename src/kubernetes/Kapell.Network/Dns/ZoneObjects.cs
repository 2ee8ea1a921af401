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
    private readonly Informer? _custom;

    public ZoneObjects(InformerFactory informers, bool readsCustom = false)
    {
        InformerOptions one = new() { Namespace = CustomZones.Key.Namespace, FieldSelector = "metadata.name=" + CustomZones.Key.Name };
        _custom = readsCustom ? informers.For(Resources.ConfigMaps, one) : null;
        _namespaces = informers.For(Resources.Namespaces, InformerOptions.Everything with { MetadataOnly = true });
        _services = informers.For(Resources.Services);
        _slices = informers.For(Resources.EndpointSlices);
        _services.AddIndex(AddressIndex, AddressesOfService);
        _slices.AddIndex(AddressIndex, AddressesOfSlice);
        _slices.AddIndex(ServiceIndex, ServiceOfSlice);
    }

    /// <summary>The state file's ConfigMap, which counts until the first list.</summary>
    public KubeObject? KnownCustom { get; init; }

    /// <summary>See <see cref="CustomZones"/>.</summary>
    public KubeObject? Custom => _custom is { HasSynced: false } ? KnownCustom : _custom?.Get(CustomZones.Key);

    /// <summary>Does not wait for the ConfigMap, which servers of an earlier release do not let a node read.</summary>
    public Task WaitForSyncAsync(CancellationToken stopping) =>
        Task.WhenAll(_namespaces.WaitForSyncAsync(stopping), _services.WaitForSyncAsync(stopping), _slices.WaitForSyncAsync(stopping));

    /// <summary>Registers a callback that the informers' loops call after each change.</summary>
    public void OnChange(Action changed)
    {
        foreach (Informer? informer in (Informer?[])[_namespaces, _services, _slices, _custom])
        {
            informer?.AddHandler(InformerHandler.ForAll(_ => changed()));
        }
    }

    public ZoneSnapshot Snapshot() => new(_namespaces.List(), _services.List(), _slices.List()) { Custom = Custom };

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
