namespace Kapell.Cel.Values;

/// <summary>A CEL type as a value: the result of <c>type(x)</c>, or a type name such as <c>int</c>.</summary>
internal sealed record CelType(string Name)
{
    public override string ToString() => Name;
}
