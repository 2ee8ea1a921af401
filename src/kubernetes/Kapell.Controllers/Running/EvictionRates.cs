namespace Kapell.Controllers.Running;

/// <summary>How fast the pods of a zone's failed nodes are evicted.</summary>
internal sealed record EvictionRates
{
    /// <summary>The nodes per second whose pods are evicted in a healthy zone; 0 disables eviction.</summary>
    public double Normal { get; init; } = 0.1;

    /// <summary>The nodes per second whose pods are evicted in a large unhealthy zone. A small unhealthy zone has no evictions.</summary>
    public double Secondary { get; init; } = 0.01;

    /// <summary>The fraction of unready nodes at which a zone becomes unhealthy.</summary>
    public double UnhealthyShare { get; init; } = 0.55;

    /// <summary>A zone with more nodes than this is large.</summary>
    public int LargeZone { get; init; } = 50;
}
