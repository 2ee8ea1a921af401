using Kapell.Machinery.Structural;

namespace Kapell.Cel;

/// <summary>The compile-time type of a CEL variable.</summary>
/// <param name="Schema">The variable's schema; null for a dynamically typed variable.</param>
public sealed record CelDeclaration(StructuralSchema? Schema = null)
{
    /// <summary>A dynamically typed variable (<c>dyn</c>), on which any field access compiles.</summary>
    public static readonly CelDeclaration Any = new();
}
