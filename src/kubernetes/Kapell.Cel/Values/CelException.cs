namespace Kapell.Cel;

/// <summary>A CEL expression failed to compile or to evaluate. Common errors use cel-go's messages.</summary>
public sealed class CelException(string message) : Exception(message)
{
    /// <summary>The source line of a compile error and a mark below it, each after a line break; empty for other errors.</summary>
    internal string Excerpt { get; init; } = "";

    internal static CelException NoOverload(string function, params object?[] arguments) =>
        new($"found no matching overload for '{function}' applied to '({string.Join(", ", arguments.Select(Values.CelTypes.NameOf))})'");
}
