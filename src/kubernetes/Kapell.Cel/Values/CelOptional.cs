namespace Kapell.Cel.Values;

/// <summary>A CEL optional value, as produced by <c>optional.of(x)</c> and <c>a.?b</c>.</summary>
internal sealed record CelOptional(bool HasValue, object? Value)
{
    public static readonly CelOptional None = new(false, null);
}
