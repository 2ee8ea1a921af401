using System.Globalization;
using System.Text;

namespace Kapell.Base;

/// <summary>Formats raw bytes for logs and messages.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class ByteText
{
    /// <summary>Formats printable ASCII as it is, and all other bytes, quotes and backslashes as <c>\xNN</c>.</summary>
    /// <param name="shownMax">The number of bytes to show; the rest is replaced by "...".</param>
    public static string Show(ReadOnlySpan<byte> bytes, int shownMax)
    {
        StringBuilder text = new();
        foreach (byte b in bytes[..Math.Min(bytes.Length, shownMax)])
        {
            _ = b is > 0x1F and < 0x7F and not (byte)'"' and not (byte)'\\'
                ? text.Append((char)b)
                : text.Append("\\x").Append(b.ToString("x2", CultureInfo.InvariantCulture));
        }

        return text.Append(bytes.Length > shownMax ? "..." : "").ToString();
    }
}
