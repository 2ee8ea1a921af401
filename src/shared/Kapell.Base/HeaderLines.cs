using System.Text;

namespace Kapell.Base;

/// <summary>
/// Encodes an HTTP/1.1 header's value as UTF-8, and begins a new line of the same header at each <see cref="Separator"/>. .NET joins a
/// header's values with commas, but Go's servers take each line for one value.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class HeaderLines(string header) : Encoding
{
    /// <summary>Joins the values of one header. The sender must refuse a value that contains this Unicode noncharacter.</summary>
    public const char Separator = '\uFFFF';

    /// <inheritdoc/>
    public override int GetByteCount(char[] chars, int index, int count) => UTF8.GetByteCount(Lines(chars, index, count));

    /// <inheritdoc/>
    public override int GetBytes(char[] chars, int charIndex, int charCount, byte[] bytes, int byteIndex) =>
        UTF8.GetBytes(Lines(chars, charIndex, charCount), bytes.AsSpan(byteIndex));

    /// <inheritdoc/>
    public override int GetMaxByteCount(int charCount) => UTF8.GetMaxByteCount(charCount) + (charCount * (header.Length + 1));

    /// <inheritdoc/>
    public override int GetCharCount(byte[] bytes, int index, int count) => UTF8.GetCharCount(bytes, index, count);

    /// <inheritdoc/>
    public override int GetChars(byte[] bytes, int byteIndex, int byteCount, char[] chars, int charIndex) =>
        UTF8.GetChars(bytes, byteIndex, byteCount, chars, charIndex);

    /// <inheritdoc/>
    public override int GetMaxCharCount(int byteCount) => UTF8.GetMaxCharCount(byteCount);

    private string Lines(char[] chars, int index, int count) =>
        string.Join($"\r\n{header}: ", new string(chars, index, count).Split(Separator));
}
