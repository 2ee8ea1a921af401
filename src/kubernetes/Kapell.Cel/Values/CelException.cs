namespace Kapell.Cel;

/// <summary>A CEL expression failed to compile or to evaluate. Common errors use cel-go's messages.</summary>
public sealed class CelException(string message) : Exception(message)
{
    /// <summary>The source line of a compile error and a mark below it, each after a line break; empty for other errors.</summary>
    internal string Excerpt { get; init; } = "";

    /// <summary>True if a function got values of types that it does not take.</summary>
    internal bool IsTypeMismatch { get; private init; }

    internal static CelException NoOverload(string function, params ReadOnlySpan<object?> arguments) =>
        new($"no such overload: {function}({string.Join(", ", arguments.ToArray().Select(Values.CelTypes.NameOf))})")
        {
            IsTypeMismatch = true,
        };
}
