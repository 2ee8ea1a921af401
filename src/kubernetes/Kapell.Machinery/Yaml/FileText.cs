using System.Text;

namespace Kapell.Machinery.Yaml;

/// <summary>Decodes a text file as editors save it: UTF-8 with or without a byte-order mark, or UTF-16 with one.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class FileText
{
    private static readonly Encoding Utf8 = new UTF8Encoding(encoderShouldEmitUTF8Identifier: false, throwOnInvalidBytes: true);
    private static readonly Encoding LittleEndian = new UnicodeEncoding(bigEndian: false, byteOrderMark: false, throwOnInvalidBytes: true);
    private static readonly Encoding BigEndian = new UnicodeEncoding(bigEndian: true, byteOrderMark: false, throwOnInvalidBytes: true);

    /// <summary>Returns the text without its byte-order mark.</summary>
    /// <exception cref="FormatException">The bytes are not valid in their encoding; the message names the line.</exception>
    public static string Decode(ReadOnlySpan<byte> content)
    {
        Encoding encoding = content switch { [0xFF, 0xFE, ..] => LittleEndian, [0xFE, 0xFF, ..] => BigEndian, _ => Utf8 };
        try
        {
            string text = encoding.GetString(content);
            return text.StartsWith('\uFEFF') ? text[1..] : text;
        }
        catch (DecoderFallbackException e)
        {
            int line = content[..Math.Clamp(e.Index, 0, content.Length)].Count((byte)'\n') + 1;
            throw new FormatException($"line {line}: the text is not {(ReferenceEquals(encoding, Utf8) ? "UTF-8" : "UTF-16")}");
        }
    }
}
