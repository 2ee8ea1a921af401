namespace Kapell.Network.Proxy;

/// <summary>The properties of the node that its service rules depend on.</summary>
/// <param name="Name">The node's name, which identifies local endpoints.</param>
/// <param name="Zone">The node's topology zone; empty when it has none.</param>
internal sealed record NodeFacts(string Name, string Zone);
