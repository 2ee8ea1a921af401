using System.Net;
using System.Text;

namespace Kapell.ApiServer.Subresources;

/// <summary>Rewrites the links of an HTML page and leaves all other text unchanged. Comments, scripts and styles are skipped.</summary>
/// <remarks>Kubernetes: apimachinery/pkg/util/proxy/transport.go rewriteHTML</remarks>
internal static class HtmlLinks
{
    private static readonly Dictionary<string, string[]> LinksOf = new(StringComparer.OrdinalIgnoreCase)
    {
        ["a"] = ["href"], ["applet"] = ["codebase"], ["area"] = ["href"], ["audio"] = ["src"], ["base"] = ["href"],
        ["blockquote"] = ["cite"],
        ["body"] = ["background"], ["button"] = ["formaction"], ["command"] = ["icon"], ["del"] = ["cite"], ["embed"] = ["src"],
        ["form"] = ["action"],
        ["frame"] = ["longdesc", "src"], ["head"] = ["profile"], ["html"] = ["manifest"], ["iframe"] = ["longdesc", "src"],
        ["img"] = ["longdesc", "src", "usemap"], ["input"] = ["src", "usemap", "formaction"], ["ins"] = ["cite"], ["link"] = ["href"],
        ["object"] = ["classid", "codebase", "data", "usemap"], ["q"] = ["cite"], ["script"] = ["src"], ["source"] = ["src"],
        ["video"] = ["poster", "src"],
    };

    public static string Rewrite(string html, Func<string, string> link)
    {
        StringBuilder result = new(html.Length + 256);
        int copied = 0;
        int at = 0;
        while ((at = html.IndexOf('<', at)) >= 0)
        {
            if (html.AsSpan(at).StartsWith("<!--", StringComparison.Ordinal))
            {
                at = EndOf(html, "-->", at + 4);
                continue;
            }

            int nameEnd = at + 1;
            while (nameEnd < html.Length && char.IsAsciiLetterOrDigit(html[nameEnd]))
            {
                nameEnd++;
            }

            string name = html[(at + 1)..nameEnd];
            at = nameEnd;
            if (name.Length == 0)
            {
                continue;
            }

            string[] links = LinksOf.GetValueOrDefault(name, []);
            while (NextAttribute(html, ref at, out string attribute, out Range value))
            {
                if (!links.Contains(attribute, StringComparer.OrdinalIgnoreCase))
                {
                    continue;
                }

                string old = WebUtility.HtmlDecode(html[value]);
                string changed = link(old);
                if (changed != old)
                {
                    result.Append(html, copied, value.Start.Value - copied).Append(Escape(changed));
                    copied = value.End.Value;
                }
            }

            // The content of script and style elements is not HTML.
            if (name.Equals("script", StringComparison.OrdinalIgnoreCase) || name.Equals("style", StringComparison.OrdinalIgnoreCase))
            {
                at = EndOf(html, "</" + name, at);
            }
        }

        return copied == 0 ? html : result.Append(html, copied, html.Length - copied).ToString();
    }

    private static string Escape(string text) =>
        text.Replace("&", "&amp;", StringComparison.Ordinal).Replace("\"", "&#34;", StringComparison.Ordinal)
        .Replace("'", "&#39;", StringComparison.Ordinal).Replace("<", "&lt;", StringComparison.Ordinal).Replace(">", "&gt;",
            StringComparison.Ordinal);

    private static int EndOf(string html, string mark, int from)
    {
        int found = html.IndexOf(mark, Math.Min(from, html.Length), StringComparison.OrdinalIgnoreCase);
        return found < 0 ? html.Length : found + mark.Length;
    }

    /// <summary>
    /// Reads the next attribute of the tag at <paramref name="at"/>. At the tag's end, returns false and moves past it. An attribute
    /// without a value gets an empty range.
    /// </summary>
    private static bool NextAttribute(string html, ref int at, out string name, out Range value)
    {
        name = "";
        value = at..at;
        while (at < html.Length && (char.IsWhiteSpace(html[at]) || html[at] is '/' or '=' or '"' or '\''))
        {
            at++;
        }

        if (at >= html.Length || html[at] == '>')
        {
            at = Math.Min(at + 1, html.Length);
            return false;
        }

        int start = at;
        at = Skip(html, at, static c => !char.IsWhiteSpace(c) && c is not ('=' or '>' or '/'));
        name = html[start..at];
        int equals = Skip(html, at, char.IsWhiteSpace);
        if (equals >= html.Length || html[equals] != '=')
        {
            value = at..at;
            return true;
        }

        at = Skip(html, equals + 1, char.IsWhiteSpace);
        char quote = at < html.Length && html[at] is '"' or '\'' ? html[at] : '\0';
        start = quote == '\0' ? at : at + 1;
        int end = quote == '\0' ? Skip(html, start, static c => !char.IsWhiteSpace(c) && c != '>') : Skip(html, start, c => c != quote);
        value = start..end;
        at = quote == '\0' ? end : Math.Min(end + 1, html.Length);
        return true;
    }

    private static int Skip(string html, int at, Func<char, bool> over)
    {
        while (at < html.Length && over(html[at]))
        {
            at++;
        }

        return at;
    }
}
