namespace Kapell.Fields;

/// <summary>
/// The accepted differences from upstream: lines <c>KIND PATH VALUE: DIFFERENCE # REASON</c> of <c>Data/known.txt</c>, where <c>*</c>
/// matches any characters.
/// </summary>
internal sealed class Known
{
    private readonly (string[] Pattern, string Reason)[] _lines =
    [
        .. File.ReadLines(Path.Combine(AppContext.BaseDirectory, "Data/known.txt"))
            .Where(static l => l.Contains(" # ", StringComparison.Ordinal))
            .Select(static l => l.Split(" # ", 2)).Select(static p => (p[0].Trim().Split('*'), p[1])),
    ];

    public string? ReasonFor(string difference) => _lines.FirstOrDefault(l => Matches(difference, l.Pattern)).Reason;

    private static bool Matches(string text, string[] parts)
    {
        if (parts.Length == 1)
        {
            return text == parts[0];
        }

        int at = parts[0].Length;
        if (!text.StartsWith(parts[0], StringComparison.Ordinal) || !text.AsSpan(at).EndsWith(parts[^1]))
        {
            return false;
        }

        foreach (string part in parts[1..^1])
        {
            int found = text.IndexOf(part, at, StringComparison.Ordinal);
            if (found < 0)
            {
                return false;
            }

            at = found + part.Length;
        }

        return at <= text.Length - parts[^1].Length;
    }
}
