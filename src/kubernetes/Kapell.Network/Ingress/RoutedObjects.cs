using System.Globalization;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Machinery;
using Kapell.Network.LoadBalancer;
using Kapell.Traffic.Annotations;
using Kapell.Traffic.Routing;
using Microsoft.Extensions.Logging;

namespace Kapell.Network.Ingress;

/// <summary>The caches of the Ingresses, and of all that routes refer to.</summary>
internal sealed class RoutedObjects
{
    private const string ServiceIndex = "service";

    /// <summary>Stands for the NetworkPolicies while they cannot be read. It selects every pod.</summary>
    private static readonly KubeObject UnknownPolicy = new("{}"u8);

    private readonly Informer _secrets, _policies;

    /// <param name="changed">Called for each change that can alter a table.</param>
    /// <param name="endpointsChanged">Called instead for a Service whose EndpointSlices have changed.</param>
    public RoutedObjects(InformerFactory informers, GatewayWatch gateways, Action changed, Action<ObjectKey> endpointsChanged)
    {
        Gateways = gateways;
        Ingresses = informers.For(new("networking.k8s.io", "v1", "ingresses"));
        Classes = informers.For(new("networking.k8s.io", "v1", "ingressclasses"));
        Services = informers.For(Resources.Services);
        Slices = informers.For(Resources.EndpointSlices);
        _secrets = informers.For(Resources.Secrets, RoutedData.OptionsFor(Resources.Secrets));
        _policies = informers.For(new("networking.k8s.io", "v1", "networkpolicies"));
        Slices.AddIndex(ServiceIndex,
            static s => s.Labels.TryGetValue(IngressService.NameLabel, out string? name) ? [s.Namespace + "/" + name] : []);
        gateways.Changed += changed;
        foreach (Informer informer in Essential.Append(_policies).Except([Slices]))
        {
            informer.AddHandler(InformerHandler.ForAll(_ => changed()));
        }

        void NoteSlice(KubeObject slice) =>
            endpointsChanged(new ObjectKey(slice.Namespace, slice.Labels.GetValueOrDefault(IngressService.NameLabel, "")));
        Slices.AddHandler(new InformerHandler
        {
            OnAdded = NoteSlice,
            OnDeleted = NoteSlice,
            OnUpdated = (former, now) => Array.ForEach([former, now], NoteSlice),
        });
    }

    public GatewayWatch Gateways { get; }

    public Informer Ingresses { get; }

    public Informer Classes { get; }

    public Informer Services { get; }

    public Informer Slices { get; }

    private Informer[] Essential => [Ingresses, Classes, Services, Slices, _secrets];

    /// <param name="optionalMax">The wait for the kinds that an ingress may have no right to read.</param>
    public async Task WaitForSyncAsync(TimeSpan optionalMax, TimeProvider time, ILogger log, CancellationToken stopping)
    {
        await Task.WhenAll(Essential.Select(informer => informer.WaitForSyncAsync(stopping)));
        try
        {
            await Gateways.Started.WaitAsync(optionalMax, time, stopping);
            IEnumerable<Informer> optional = new[] { Gateways.Of(ObjectQuery.Middlewares), _policies }.OfType<Informer>();
            await Task.WhenAll(optional.Select(informer => informer.WaitForSyncAsync(stopping))).WaitAsync(optionalMax, time, stopping);
        }
        catch (TimeoutException)
        {
            Log.GatewaysLate(log);
        }
    }

    public IReadOnlyList<KubeObject> SlicesOf(ObjectKey service) => Slices.Store.ByIndex(ServiceIndex, service.ToString());

    /// <summary>Returns a source for one round.</summary>
    /// <param name="hasLoadBalancer">True if LoadBalancer Services get the same addresses as Gateways.</param>
    public ObjectSource Source(bool hasLoadBalancer)
    {
        Func<string, IEnumerable<KubeObject>> middlewares = TraefikMiddlewares.Among(Gateways.Of(ObjectQuery.Middlewares)?.List() ?? []);
        Lazy<ILookup<int, KubeObject>> balancers = new(() => NodeBalancer.TcpPorts(hasLoadBalancer ? Services.List() : [])
            .Where(static p => p.Service.Key != IngressService.Key).ToLookup(static p => p.Port, static p => p.Service));
        return query => query.Kind switch
        {
            ObjectQuery.Slices => SlicesOf(query.Key),
            ObjectQuery.Middlewares => [.. middlewares(query.Key.Name)],
            ObjectQuery.Policies => _policies.HasSynced ? _policies.Store.List(query.Key.Namespace) : [UnknownPolicy],
            ObjectQuery.Balancers => [.. balancers.Value[int.Parse(query.Key.Name, CultureInfo.InvariantCulture)]],
            _ => CacheOf(query.Kind)?.Get(query.Key) is { } found ? [found] : [],
        };
    }

    private Informer? CacheOf(string kind) => kind switch { "Service" => Services, "Secret" => _secrets, _ => Gateways.Of(kind) };
}
