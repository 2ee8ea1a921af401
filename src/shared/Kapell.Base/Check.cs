using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;

namespace Kapell.Base;

/// <summary>Assertions that are never compiled out: a broken invariant stops the process that owns it.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class Check
{
    /// <summary>Throws <see cref="InvariantBrokenException"/> when <paramref name="condition"/> does not hold.</summary>
    public static void That(
        [DoesNotReturnIf(false)] bool condition,
        [CallerArgumentExpression(nameof(condition))] string? expression = null,
        [CallerFilePath] string? file = null,
        [CallerLineNumber] int line = 0)
    {
        if (!condition)
        {
            Fail(expression, file, line);
        }
    }

    /// <summary>As <see cref="That"/>, for code that must not be reached.</summary>
    [DoesNotReturn]
    public static void Unreachable(string why, [CallerFilePath] string? file = null, [CallerLineNumber] int line = 0) =>
        Fail(why, file, line);

    [DoesNotReturn]
    private static void Fail(string? expression, string? file, int line) =>
        throw new InvariantBrokenException($"invariant broken: {expression} ({Path.GetFileName(file)}:{line})");
}

/// <summary>An assertion failed, which means a bug. Only the process's top level catches this exception, and then exits.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class InvariantBrokenException(string message) : Exception(message);
