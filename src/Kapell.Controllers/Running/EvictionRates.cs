namespace Kapell.Controllers.Running;

/// <summary>How fast the pods of a zone's failed nodes are evicted.</summary>
internal sealed record EvictionRates
{
    /// <summary>Nodes a second in a healthy zone; 0 evicts nothing.</summary>
    public double Normal { get; init; } = 0.1;

    /// <summary>Nodes a second in a large unhealthy zone. In a small one nothing is evicted.</summary>
    public double Secondary { get; init; } = 0.01;

    /// <summary>The share of unready nodes from which a zone is unhealthy.</summary>
    public double UnhealthyShare { get; init; } = 0.55;

    /// <summary>A zone with more nodes than this is large.</summary>
    public int LargeZone { get; init; } = 50;
}
