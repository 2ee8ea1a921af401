using System.Buffers;

namespace Kapell.Machinery.Decoding;

/// <summary>Validates base64 as Go's decoder does: line breaks are skipped and padding is required.</summary>
internal static class Base64
{
    private const string Alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    private static readonly SearchValues<char> Digits = SearchValues.Create(Alphabet);

    /// <summary>Returns valid base64 as Go writes it back: without line breaks, and with the unused last bits cleared.</summary>
    public static string Canonical(string text)
    {
        text = text.ReplaceLineEndings("");
        int last = text.AsSpan().LastIndexOfAnyExcept('=');
        if (last < 0)
        {
            return text;
        }

        int unusedBits = 2 * (text.Length - 1 - last);
        char cleared = Alphabet[Alphabet.IndexOf(text[last], StringComparison.Ordinal) >> unusedBits << unusedBits];
        return cleared == text[last] ? text : $"{text.AsSpan(0, last)}{cleared}{text.AsSpan(last + 1)}";
    }

    /// <summary>Returns the offset that Go reports for the first error; -1 if the text is valid.</summary>
    public static int FirstFault(string text)
    {
        // The groups before the last one of the leading digits need no look.
        int digits = text.AsSpan().IndexOfAnyExcept(Digits) is >= 0 and int other ? other : text.Length;
        int inGroup = 0;
        int padding = 0;
        for (int i = Math.Max(0, digits - 1) / 4 * 4; i < text.Length; i++)
        {
            char c = text[i];
            if (c is '\r' or '\n')
            {
                continue;
            }

            if (c == '=')
            {
                padding++;
                if (inGroup < 2 || inGroup + padding > 4)
                {
                    return i;
                }
            }
            else if (padding > 0 || !(char.IsAsciiLetterOrDigit(c) || c is '+' or '/'))
            {
                return i;
            }
            else
            {
                inGroup = (inGroup % 4) + 1;
            }
        }

        return (inGroup % 4) == 0 && padding == 0 || inGroup + padding == 4 ? -1 : text.Length - (inGroup % 4);
    }
}
