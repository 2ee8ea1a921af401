namespace Kapell.Cel.Syntax;

/// <summary>What Kubernetes adds to its base language in one kind of field.</summary>
internal enum Dialect
{
    Base,

    /// <summary>Device selectors also have <c>cel.bind</c>.</summary>
    DeviceSelector,

    /// <summary>Mutating policies also have object literals and <c>jsonpatch.escapeKey</c>.</summary>
    Mutation,
}
