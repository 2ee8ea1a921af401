using Kapell.ApiServer.Aggregation;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;

namespace Kapell.ApiServer;

/// <summary>Holds the current <see cref="Catalogue"/>, and replaces it when CRDs or aggregated APIs change.</summary>
public sealed class CatalogueSource(IReadOnlyList<ResourceDefinition> builtin, IReadOnlyList<ISubresourceEndpoint> endpoints)
{
    private static readonly IEqualityComparer<ResourceDefinition> ByReference = ReferenceEqualityComparer.Instance;
    private readonly Lock _gate = new(); // Guards writes to all fields.
    private readonly HashSet<ResourceDefinition> _builtin = new(builtin, ByReference);
    private volatile Dictionary<ResourceDefinition, CancellationToken> _retirements = [];
    private volatile Catalogue _current = Catalogue.Of(builtin, endpoints, []);
    private IReadOnlyList<ResourceDefinition> _custom = [];
    private IReadOnlyList<AggregatedApi> _aggregated = [];

    /// <summary>The current snapshot of the served resources.</summary>
    public Catalogue Current => _current;

    /// <summary>Replaces the custom resources that are served in addition to the built-in ones.</summary>
    public void Serve(IReadOnlyList<ResourceDefinition> custom) => Serve([.. custom.Select(static d => (d, CancellationToken.None))]);

    /// <param name="custom">The custom resources, each with the token that <see cref="RetirementOf"/> returns for it.</param>
    internal void Serve(IReadOnlyList<(ResourceDefinition Definition, CancellationToken Retirement)> custom)
    {
        lock (_gate)
        {
            _custom = [.. custom.Select(static c => c.Definition)];
            _retirements = custom.ToDictionary(static c => c.Definition, static c => c.Retirement, ByReference);
            _current = Catalogue.Of([.. builtin, .. _custom], endpoints, _aggregated);
        }
    }

    /// <summary>A token that is cancelled when the resource's CRD is deleted or changed; never cancelled for a built-in resource.</summary>
    internal CancellationToken RetirementOf(ResourceDefinition definition) => _builtin.Contains(definition) ? CancellationToken.None
        : _retirements.GetValueOrDefault(definition, new CancellationToken(canceled: true));

    /// <summary>Replaces the aggregated APIs that discovery lists.</summary>
    public void Aggregate(IReadOnlyList<AggregatedApi> apis)
    {
        lock (_gate)
        {
            _aggregated = apis;
            _current = Catalogue.Of([.. builtin, .. _custom], endpoints, _aggregated);
        }
    }
}
