using System.Globalization;
using System.Text;
using System.Web;

namespace Kapell.Traffic.Annotations;

/// <summary>A path as nginx rewrites it: decoded and normalized for the pattern, and escaped anew for the backend.</summary>
internal static class NginxPath
{
    private const string Unsafe = "\"#%<>?\\^`{|}";

    /// <summary>Returns a path without escapes and repeated slashes. Each character stands for one byte.</summary>
    public static string Decode(string sent)
    {
        // UrlDecode is made for forms, so it would also read + and %uXXXX.
        string plain = sent.Replace("+", "%2B", StringComparison.Ordinal).Replace("%u", "%25u", StringComparison.Ordinal);
        string[] segments = HttpUtility.UrlDecode(plain, Encoding.Latin1).Split('/');
        string path = string.Concat(segments.Where(static s => s.Length > 0).Select(static segment => "/" + segment));
        return segments[^1].Length == 0 ? path + "/" : path;
    }

    /// <param name="decoded">A part of what <see cref="Decode"/> returned.</param>
    /// <param name="isArgument">True to escape the separators of a query too.</param>
    public static string Escape(string decoded, bool isArgument)
    {
        StringBuilder text = new();
        foreach (char c in decoded)
        {
            if (c is <= ' ' or > '~' || Unsafe.Contains(c) || (isArgument && c is '&' or '+' or ';'))
            {
                text.Append(CultureInfo.InvariantCulture, $"%{(int)c:X2}");
            }
            else
            {
                text.Append(c);
            }
        }

        return text.ToString();
    }
}
