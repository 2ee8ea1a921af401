namespace Kapell.Network.Proxy;

/// <summary>The nftables elements and chains of one service on a node.</summary>
internal sealed record ServicePart(IReadOnlyList<Element> Elements, IReadOnlyList<OwnChain> Chains)
{
    public static readonly ServicePart None = new([], []);

    /// <summary>The service's <c>healthCheckNodePort</c>, or 0 for none.</summary>
    public int HealthCheckPort { get; init; }

    /// <summary>The external addresses that get no rule, because they are among <see cref="NodeFacts.ApiServers"/>.</summary>
    public IReadOnlyList<string> LeftOut { get; init; } = [];

    /// <summary>The number of ready endpoints on this node.</summary>
    public int LocalEndpoints { get; init; }
}
