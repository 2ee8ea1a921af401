using System.Text.Json.Nodes;
using Kapell.Cel.Types;
using Kapell.Machinery.Structural;

namespace Kapell.Cel;

/// <summary>The maximum size of a schema's values in a request of the largest size.</summary>
[Obsolete($"Use {nameof(CostScope)}.")]
public static class SchemaSizes
{
    /// <summary>Returns the maximum size of a value of the schema.</summary>
    /// <returns>The maximum number of list items, map entries or string bytes; 1 for other types.</returns>
    public static double Most(JsonObject? schema) =>
        schema is null ? 1 : Math.Max(1, SchemaTypes.Of(StructuralSchema.Read(schema))?.ElementsMax ?? 1);
}
