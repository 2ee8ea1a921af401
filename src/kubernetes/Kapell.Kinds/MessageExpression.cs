using System.Text;

namespace Kapell.Kinds;

/// <summary>The rule for the result of a messageExpression, in policies and in CRDs.</summary>
internal static class MessageExpression
{
    private const int BytesMax = 5 * 1024;

    /// <returns>Null unless the value is one line of at most 5 KiB; the static message then applies.</returns>
    public static string? TextOf(object? value) =>
        (value as string)?.Trim() is { Length: > 0 } text && !text.Contains('\n') && Encoding.UTF8.GetByteCount(text) <= BytesMax
            ? text : null;
}
