namespace Kapell.Base;

/// <summary>
/// Decodes padded base64, and ignores the unused bits of its last digit, as Go does. A key that a person has typed often has such bits, and
/// .NET refuses them since release 11.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class GoBase64
{
    private const string Digits = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

    /// <summary>Returns the decoded bytes.</summary>
    /// <exception cref="FormatException">The text is not base64.</exception>
    public static byte[] Decode(string text) => Convert.FromBase64String(WithoutUnusedBits(text));

    /// <summary>Returns false if the text is not base64, or its bytes do not fit.</summary>
    public static bool TryDecode(string text, Span<byte> bytes, out int length) =>
        Convert.TryFromBase64String(WithoutUnusedBits(text), bytes, out length);

    private static string WithoutUnusedBits(string text)
    {
        int last = text.AsSpan().LastIndexOfAnyExcept("= \t\r\n");
        int value = last < 0 ? -1 : Digits.IndexOf(text[last], StringComparison.Ordinal);
        int used = text.AsSpan(last + 1).Count('=') switch
        {
            1 => value & ~0b11,
            2 => value & ~0b1111,
            _ => value,
        };
        return value < 0 || used == value ? text : text[..last] + Digits[used] + text[(last + 1)..];
    }
}
