using Kapell.ApiServer.Aggregation;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;

namespace Kapell.ApiServer;

/// <summary>Where requests find the present catalogue. A new definition of a custom resource makes a new one.</summary>
public sealed class CatalogueSource(IReadOnlyList<ResourceDefinition> builtin, IReadOnlyList<ISubresourceEndpoint> endpoints)
{
    private static readonly IEqualityComparer<ResourceDefinition> ByReference = ReferenceEqualityComparer.Instance;
    private readonly Lock _gate = new(); // Guards the writing of all fields.
    private readonly HashSet<ResourceDefinition> _builtin = new(builtin, ByReference);
    private volatile Dictionary<ResourceDefinition, CancellationToken> _retirements = [];
    private volatile Catalogue _current = Catalogue.Of(builtin, endpoints, []);
    private IReadOnlyList<ResourceDefinition> _custom = [];
    private IReadOnlyList<AggregatedApi> _aggregated = [];

    public Catalogue Current => _current;

    /// <summary>Serves these custom resources from now on, beside the built-in ones.</summary>
    public void Serve(IReadOnlyList<ResourceDefinition> custom) => Serve([.. custom.Select(static d => (d, CancellationToken.None))]);

    /// <param name="custom">Each with the token of <see cref="RetirementOf"/>.</param>
    internal void Serve(IReadOnlyList<(ResourceDefinition Definition, CancellationToken Retirement)> custom)
    {
        lock (_gate)
        {
            _custom = [.. custom.Select(static c => c.Definition)];
            _retirements = custom.ToDictionary(static c => c.Definition, static c => c.Retirement, ByReference);
            _current = Catalogue.Of([.. builtin, .. _custom], endpoints, _aggregated);
        }
    }

    /// <summary>Cancelled when the definition of a custom resource is gone or has changed; never for a built-in resource.</summary>
    internal CancellationToken RetirementOf(ResourceDefinition definition) => _builtin.Contains(definition) ? CancellationToken.None
        : _retirements.GetValueOrDefault(definition, new CancellationToken(canceled: true));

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
