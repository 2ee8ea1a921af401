using System.Text;
using Kapell.Cel.Costs;
using Kapell.Cel.Values;

namespace Kapell.Cel.Functions;

/// <summary>CEL's standard string functions, and version 2 of cel-go's strings extension. Indexes count code points.</summary>
internal static class Texts
{
    private const StringComparison Ordinal = StringComparison.Ordinal;

    public static IEnumerable<Overload> Overloads() =>
    [
        new(".contains(string, string) bool", a => a.Text(0).Contains(a.Text(1), Ordinal), TextCosts.Contains),
        new(".startsWith(string, string) bool", a => a.Text(0).StartsWith(a.Text(1), Ordinal), TextCosts.Affix),
        new(".endsWith(string, string) bool", a => a.Text(0).EndsWith(a.Text(1), Ordinal), TextCosts.Affix),
        new(".charAt(string, int) string", CharAt),
        new(".indexOf(string, string) int", a => IndexOf(a, 0, isLast: false), ListCosts.Traverse),
        new(".indexOf(string, string, int) int", a => IndexOf(a, a.Int(2), isLast: false), ListCosts.Traverse),
        new(".lastIndexOf(string, string) int", a => CodePoints(a.Text(0), a.Text(0).LastIndexOf(a.Text(1), Ordinal)), ListCosts.Traverse),
        new(".lastIndexOf(string, string, int) int", a => IndexOf(a, a.Int(2), isLast: true), ListCosts.Traverse),
        new(".lowerAscii(string) string", a => MapAscii(a.Text(0), char.ToLowerInvariant), TextCosts.Copy),
        new(".upperAscii(string) string", a => MapAscii(a.Text(0), char.ToUpperInvariant), TextCosts.Copy),
        new(".replace(string, string, string) string", a => Replace(a, -1), TextCosts.Replace),
        new(".replace(string, string, string, int) string", a => Replace(a, a.Int(3)), TextCosts.Replace),
        new(".split(string, string) list(string)", a => Split(a, -1), TextCosts.Split),
        new(".split(string, string, int) list(string)", a => Split(a, a.Int(2)), TextCosts.Split),
        new(".substring(string, int) string", a => a.Text(0)[Offset(a, a.Int(1))..], TextCosts.Copy),
        new(".substring(string, int, int) string", Substring, TextCosts.Copy),
        new(".trim(string) string", a => a.Text(0).Trim(), TextCosts.Copy),
        new(".join(list(string)) string", a => Join(a, ""), TextCosts.Join),
        new(".join(list(string), string) string", a => Join(a, a.Text(1)), TextCosts.Join),
        new(".format(string, list(dyn)) string", a => new StringFormat(a.Budget, isLenient: false).Run(a.Text(0), a.List(1)),
            TextCosts.Parse),
        new("strings.quote(string) string", a => $"\"{string.Concat(a.Text(0).Select(Quoted))}\"", TextCosts.Quote),
        new("jsonpatch.escapeKey(string) string", a => a.Text(0).Replace("~", "~0", Ordinal).Replace("/", "~1", Ordinal), TextCosts.Copy),
    ];

    private static string Quoted(char c) => c switch
    {
        '\\' => "\\\\", '"' => "\\\"", '\a' => "\\a", '\b' => "\\b", '\f' => "\\f", '\n' => "\\n", '\r' => "\\r", '\t' => "\\t",
        '\v' => "\\v", _ => c.ToString(),
    };

    private static string MapAscii(string text, Func<char, char> map) => string.Concat(text.Select(c => char.IsAscii(c) ? map(c) : c));

    /// <summary>Converts an index of a code point in the first argument to one of a UTF-16 unit.</summary>
    private static int Offset(Arguments a, long index)
    {
        (string text, long size) = (a.Text(0), (long)a.SizeOf(0));
        if (index < 0 || index > size)
        {
            throw new CelException($"index out of range: {index}");
        }

        return size == text.Length ? (int)index : text.EnumerateRunes().Take((int)index).Sum(static rune => rune.Utf16SequenceLength);
    }

    private static long CodePoints(string text, int offset) => offset < 0 ? -1 : CelValues.SizeOf(text[..offset]);

    private static string CharAt(Arguments a)
    {
        (string text, int at) = (a.Text(0), Offset(a, a.Int(1)));
        return at == text.Length ? "" : text.Substring(at, char.IsSurrogatePair(text, at) ? 2 : 1);
    }

    private static long IndexOf(Arguments a, long from, bool isLast)
    {
        (string text, string part) = (a.Text(0), a.Text(1));
        if (part.Length == 0 || from >= (long)a.SizeOf(0))
        {
            return part.Length == 0 ? from : -1;
        }

        int at = Offset(a, from), end = Math.Min(text.Length, at + part.Length);
        return CodePoints(text, isLast ? text.AsSpan(0, end).LastIndexOf(part) : text.IndexOf(part, at, Ordinal));
    }

    private static string Substring(Arguments a)
    {
        if (a.Int(1) > a.Int(2))
        {
            throw new CelException($"invalid substring range. start: {a.Int(1)}, end: {a.Int(2)}");
        }

        return a.Text(0)[Offset(a, a.Int(1))..Offset(a, a.Int(2))];
    }

    /// <summary>Finds the occurrences that do not overlap. The empty string occurs before each code point, and at the end.</summary>
    private static IEnumerable<int> Occurrences(string text, string part)
    {
        for (int at = 0; at <= text.Length && (at = text.IndexOf(part, at, Ordinal)) >= 0; at += Math.Max(1, part.Length))
        {
            if (at == text.Length || !char.IsLowSurrogate(text[at]))
            {
                yield return at;
            }
        }
    }

    /// <summary>Converts the limit of replace, split or findAll, where a negative number means all.</summary>
    public static int Limit(long count) => count < 0 ? int.MaxValue : int.CreateSaturating(count);

    private static string Replace(Arguments a, long times)
    {
        (string text, string old, string with) = (a.Text(0), a.Text(1), a.Text(2));
        StringBuilder made = new();
        int done = 0;
        foreach (int at in Occurrences(text, old).Take(Limit(times)))
        {
            a.Budget.Work(4L * with.Length);
            made.Append(text, done, at - done).Append(with);
            done = at + old.Length;
        }

        return made.Append(text, done, text.Length - done).ToString();
    }

    private static object?[] Split(Arguments a, long most)
    {
        (string text, string by) = (a.Text(0), a.Text(1));
        if (by.Length > 0)
        {
            return [.. text.Split(by, Limit(most))];
        }

        int[] starts = [.. Occurrences(text, "").SkipLast(1).Take(Limit(most)), text.Length];
        a.Budget.Work(4L * Budget.PerItem * starts.Length);
        return [.. starts.Zip(starts.Skip(1), (start, end) => text[start..end])];
    }

    private static string Join(Arguments a, string by)
    {
        a.Budget.Work((long)Budget.PerItem * a.List(0).Count);
        return string.Join(by, a.List(0).Select(static item => item as string ?? throw CelException.NoOverload("join", item)));
    }
}
