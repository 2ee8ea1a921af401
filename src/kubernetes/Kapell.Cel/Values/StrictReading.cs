using System.Text.Json.Nodes;
using Kapell.Machinery;
using Kapell.Machinery.Structural;

namespace Kapell.Cel.Values;

/// <summary>Reads a custom resource for one validation as Kubernetes does, whose rules fail on some values that its schemas take.</summary>
/// <param name="wasFloat">True for a whole number that the client wrote as 1.0 or 1e0.</param>
internal sealed class StrictReading(Func<JsonNode, bool> wasFloat)
{
    /// <summary>True makes a list or a map unequal to a value of another kind, instead of incomparable.</summary>
    public bool AllowsMixedKinds { get; init; }

    /// <summary>True once a rule has compared a list or a map with a value of another kind.</summary>
    public bool HasMixedKinds { get; set; }

    /// <exception cref="CelException">No rule can read the value.</exception>
    public void Check(JsonNode scalar, StructuralSchema schema)
    {
        if ((schema.Type == "integer" || schema.Json.Bool("x-kubernetes-int-or-string")) && wasFloat(scalar))
        {
            throw new CelException("invalid data, expected int, got float64");
        }
    }
}
