namespace Kapell.Cel;

/// <summary>A CEL expression failed to compile or to evaluate. Common errors use cel-go's messages.</summary>
public sealed class CelException(string message) : Exception(message)
{
    internal static CelException NoOverload(string function, params object?[] arguments) =>
        new($"found no matching overload for '{function}' applied to '({string.Join(", ", arguments.Select(Values.CelTypes.NameOf))})'");
}
