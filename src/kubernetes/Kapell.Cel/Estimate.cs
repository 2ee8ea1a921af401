using Kapell.Cel.Values;

namespace Kapell.Cel;

/// <summary>The estimated cost, type and size of a subexpression.</summary>
/// <param name="Cost">The worst-case cost.</param>
/// <param name="Path">How the value is reached from the variable: field names, and <c>@items</c>, <c>@keys</c>
/// or <c>@values</c>. Empty for a computed value.</param>
/// <param name="Size">The value's size range; null if it is unknown.</param>
/// <param name="Entries">The sizes of a computed list's or map's content.</param>
internal sealed record Estimate(ulong Cost, CostType Type, string[] Path, Size? Size, EntrySizes? Entries = null)
{
    public Size SizeOrUnknown => Size ?? Values.Size.Unknown;
}

/// <summary>The sizes of the keys and values in a list or map that the expression creates.</summary>
internal sealed record EntrySizes(bool IsList, Size Key, Size Value)
{
    public static EntrySizes? Union(EntrySizes? a, EntrySizes? b) =>
        a is null || b is null ? null : a with { Key = a.Key.Union(b.Key), Value = a.Value.Union(b.Value) };
}
