namespace Kapell.Bench.Api;

/// <summary>The processes of an <see cref="ApiSubject"/>. The plain one has a store and an API server.</summary>
internal enum Topology
{
    Plain,

    /// <summary>A second API server, which gets every other request.</summary>
    SecondServer,

    /// <summary>A second store, which holds the Leases.</summary>
    SecondStore,

    /// <summary>No API server.</summary>
    StoreAlone,
}
