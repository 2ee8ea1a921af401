using System.Buffers;
using Kapell.Base;

namespace Kapell.Etcd.Server.Gateway;

/// <summary>Decodes base64 as Go's protojson does: standard or URL alphabet, padded or not, line breaks allowed.</summary>
internal static class Base64Text
{
    private static readonly SearchValues<char> Standard = SearchValues.Create(
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/=\r\n");
    private static readonly SearchValues<char> ForUrls = SearchValues.Create(
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_=\r\n");

    /// <summary>Decodes the text; returns false if it is invalid, as with mixed alphabets or wrong padding.</summary>
    public static bool TryDecode(string text, out byte[] bytes)
    {
        bytes = [];
        bool forUrls = text.AsSpan().ContainsAny('-', '_');
        bool padded = text.Length % 4 == 0;
        if (text.AsSpan().ContainsAnyExcept(forUrls ? ForUrls : Standard) || (!padded && text.Contains('=', StringComparison.Ordinal)))
        {
            return false;
        }

        string plain = text.ReplaceLineEndings("").Replace('-', '+').Replace('_', '/');
        if (!padded)
        {
            plain = plain.PadRight((plain.Length + 3) / 4 * 4, '=');
        }

        bytes = new byte[plain.Length / 4 * 3];
        if (!GoBase64.TryDecode(plain, bytes, out int length))
        {
            return false;
        }

        Array.Resize(ref bytes, length);
        return true;
    }
}
