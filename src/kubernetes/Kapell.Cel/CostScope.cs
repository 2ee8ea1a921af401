using Kapell.Cel.Types;
using Kapell.Machinery.Structural;

namespace Kapell.Cel;

/// <summary>The size limits of a schema's values, used to estimate the cost of the validation rules on that schema.</summary>
public sealed class CostScope
{
    internal CostScope(StaticType type) => Type = type;

    /// <summary>
    /// The number of such values that fit into one request: the assumed cardinality in lists and maps without a size limit.
    /// </summary>
    public ulong TimesMax => (ulong)(SchemaTypes.RequestBytes / (Type.BytesMin + 1));

    internal StaticType Type { get; }

    /// <summary>Computes the size limits of a schema.</summary>
    /// <returns>Null for a schema that is not exposed to CEL, such as one without a type.</returns>
    public static CostScope? Of(StructuralSchema schema) => SchemaTypes.Of(schema) is { } type ? new CostScope(type) : null;
}
