using Kapell.ApiServer.Aggregation;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;

namespace Kapell.ApiServer;

/// <summary>Where requests find the present catalogue. A new definition of a custom resource makes a new one.</summary>
public sealed class CatalogueSource(IReadOnlyList<ResourceDefinition> builtin, IReadOnlyList<ISubresourceEndpoint> endpoints)
{
    private readonly Lock _gate = new(); // Guards the writing of all fields.
    private readonly Dictionary<ResourceDefinition, CancellationTokenSource> _retirements = new(ReferenceEqualityComparer.Instance);
    private readonly HashSet<ResourceDefinition> _builtin = new(builtin, ReferenceEqualityComparer.Instance);
    private volatile Catalogue _current = Catalogue.Of(builtin, endpoints, []);
    private IReadOnlyList<ResourceDefinition> _custom = [];
    private IReadOnlyList<AggregatedApi> _aggregated = [];

    public Catalogue Current => _current;

    /// <summary>Serves these custom resources from now on, beside the built-in ones.</summary>
    public void Serve(IReadOnlyList<ResourceDefinition> custom)
    {
        List<CancellationTokenSource> retired = [];
        lock (_gate)
        {
            _custom = custom;
            _current = Catalogue.Of([.. builtin, .. _custom], endpoints, _aggregated);
            HashSet<ResourceDefinition> served = new(custom, ReferenceEqualityComparer.Instance);
            foreach (ResourceDefinition gone in _retirements.Keys.Where(d => !served.Contains(d)).ToArray())
            {
                retired.Add(_retirements[gone]);
                _retirements.Remove(gone);
            }

            foreach (ResourceDefinition fresh in custom.Where(d => !_retirements.ContainsKey(d)))
            {
                _retirements[fresh] = new CancellationTokenSource();
            }
        }

        retired.ForEach(static r => r.Cancel());
    }

    /// <summary>Cancelled when the definition of a custom resource was deleted or changed; never for a built-in resource.</summary>
    internal CancellationToken RetirementOf(ResourceDefinition definition)
    {
        if (_builtin.Contains(definition))
        {
            return CancellationToken.None;
        }

        lock (_gate)
        {
            return _retirements.TryGetValue(definition, out CancellationTokenSource? served) ? served.Token : new(canceled: true);
        }
    }

    /// <summary>Names in discovery what other servers serve.</summary>
    public void Aggregate(IReadOnlyList<AggregatedApi> apis)
    {
        lock (_gate)
        {
            _aggregated = apis;
            _current = Catalogue.Of([.. builtin, .. _custom], endpoints, _aggregated);
        }
    }
}
