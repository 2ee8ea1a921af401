using Kapell.Cel.Syntax;
using Kapell.Cel.Values;

namespace Kapell.Cel;

/// <summary>Recognizes qualified type names such as <c>google.protobuf.Timestamp</c>, which the parser reads as field selections.</summary>
internal static class TypeNames
{
    /// <summary>Returns the type that the expression names; null if it is an ordinary field selection.</summary>
    public static CelType? Of(Expression expression)
    {
        string name = "";
        while (expression is Select { Optional: false, Test: false } select)
        {
            name = $".{select.Field}{name}";
            expression = select.Operand;
        }

        return expression is Name root && name.Length > 0 ? CelTypes.Known.GetValueOrDefault(root.Text + name) : null;
    }
}
