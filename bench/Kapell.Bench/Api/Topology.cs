namespace Kapell.Bench.Api;

/// <summary>The processes that an <see cref="ApiSubject"/> runs beside its store and its API server.</summary>
internal enum Topology
{
    Plain,

    /// <summary>A second API server, which gets every other request.</summary>
    SecondServer,

    /// <summary>A second store, which holds the Leases.</summary>
    SecondStore,
}
