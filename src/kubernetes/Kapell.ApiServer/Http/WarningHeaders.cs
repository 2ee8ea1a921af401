using System.Globalization;

namespace Kapell.ApiServer.Http;

/// <summary>
/// Formats warnings as headers, <c>299 - "text"</c> (RFC 7234), which kubectl prints. Many or long warnings are truncated, because clients
/// limit the header size.
/// </summary>
/// <remarks>Kubernetes: apiserver/pkg/endpoints/filters/warning.go</remarks>
internal static class WarningHeaders
{
    private const int AllCharactersMax = 4096;
    private const int EachCharactersMax = 256;

    public static IEnumerable<string> Of(IReadOnlyList<string> warnings)
    {
        bool cut = warnings.Sum(LengthOf) > AllCharactersMax;
        int written = 0;
        foreach (string warning in warnings)
        {
            if (written >= AllCharactersMax)
            {
                yield break;
            }

            string text = cut && LengthOf(warning) > EachCharactersMax
                ? new StringInfo(warning).SubstringByTextElements(0, EachCharactersMax)
                : warning;
            written += LengthOf(text);
            yield return $"299 - \"{Quote(text)}\"";
        }
    }

    private static int LengthOf(string text) => new StringInfo(text).LengthInTextElements;

    private static string Quote(string text)
    {
        string quoted = text.Replace("\\", "\\\\", StringComparison.Ordinal).Replace("\"", "\\\"", StringComparison.Ordinal);
        return string.Concat(quoted.Select(static c => char.IsControl(c) ? ' ' : c));
    }
}
