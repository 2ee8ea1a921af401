using System.Collections.Immutable;

namespace Kapell.Network.Proxy;

/// <summary>The properties of the node that its service rules depend on.</summary>
/// <param name="Name">The node's name, which identifies local endpoints.</param>
/// <param name="Zone">The node's topology zone; empty when it has none.</param>
internal sealed record NodeFacts(string Name, string Zone)
{
    /// <summary>The API servers, as <c>IP:PORT</c>. No Service may take one, or the node would never learn of its deletion.</summary>
    public ImmutableHashSet<string> ApiServers { get; init; } = [];
}
