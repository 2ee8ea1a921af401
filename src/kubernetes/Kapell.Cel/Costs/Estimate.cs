using Kapell.Cel.Types;
using Kapell.Cel.Values;

namespace Kapell.Cel.Costs;

/// <summary>The worst-case cost and the size of a subexpression.</summary>
/// <param name="KnownSize">The range of the value's size; null if it is unknown.</param>
internal sealed record Estimate(ulong Cost, StaticType Type, Size? KnownSize)
{
    /// <summary>True for a value that is reached by variables, selections and indexes, rather than computed.</summary>
    public bool HasPath { get; init; }

    /// <summary>The declared type at the end of the path, with its size limits; null if the path leaves the schema.</summary>
    public StaticType? Declared { get; init; }

    public EntrySizes? Entries { get; init; }

    /// <summary>The value of an integer literal.</summary>
    public long? Number { get; init; }

    public Size Size => KnownSize ?? Size.Unknown;

    public Size ItemSize => Declared?.Parameters is [.., StaticType item] ? new Size(0, (ulong)item.ElementsMax) : Size.Unknown;
}

/// <summary>The sizes of the keys and values in a list or map that the expression creates.</summary>
internal sealed record EntrySizes(bool IsList, Size Key, Size Value)
{
    public static EntrySizes? Union(EntrySizes? a, EntrySizes? b) =>
        a is null || b is null ? null : a with { Key = a.Key.Union(b.Key), Value = a.Value.Union(b.Value) };
}
