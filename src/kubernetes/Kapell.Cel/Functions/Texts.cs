using System.Globalization;
using System.Text;
using System.Text.RegularExpressions;
using Kapell.Cel.Values;
using Kapell.Machinery;

namespace Kapell.Cel.Functions;

/// <summary>The string functions: CEL's standard ones, cel-go's strings extension, and Kubernetes' find and findAll.</summary>
internal static class Texts
{
    public static object? Global(string name, object?[] a) => (name, a) switch
    {
        ("strings.quote", [string s]) => $"\"{string.Concat(s.Select(Quoted))}\"",
        ("base64.encode", [byte[] b]) => Convert.ToBase64String(b),
        ("base64.decode", [string s]) => Convert.TryFromBase64String(s, new byte[s.Length], out _) ? Convert.FromBase64String(s)
            : throw new CelException("illegal base64 data"),
        _ => null,
    };

    private static string Quoted(char c) => c switch
    {
        '\\' => "\\\\", '"' => "\\\"", '\a' => "\\a", '\b' => "\\b", '\f' => "\\f", '\n' => "\\n", '\r' => "\\r", '\t' => "\\t",
        '\v' => "\\v", _ => c.ToString(),
    };

    public static object? Member(string name, string s, object?[] a) => (name, a) switch
    {
        ("contains", [string x]) => s.Contains(x, StringComparison.Ordinal),
        ("startsWith", [string x]) => s.StartsWith(x, StringComparison.Ordinal),
        ("endsWith", [string x]) => s.EndsWith(x, StringComparison.Ordinal),
        ("matches", [string x]) => Expression(x).IsMatch(s),
        ("find", [string x]) => Expression(x).Match(s).Value,
        ("findAll", [string x]) => Found(s, x, int.MaxValue),
        ("findAll", [string x, long n]) => Found(s, x, n < 0 ? int.MaxValue : (int)Math.Min(n, int.MaxValue)),
        ("charAt", [long i]) => i == s.Length ? "" : i >= 0 && i < s.Length ? s[(int)i].ToString()
            : throw new CelException($"index out of range: {i}"),
        ("indexOf", [string x]) => (long)s.IndexOf(x, StringComparison.Ordinal),
        ("indexOf", [string x, long from]) => (long)s.IndexOf(x, At(s, from), StringComparison.Ordinal),
        ("lastIndexOf", [string x]) => (long)s.LastIndexOf(x, StringComparison.Ordinal),
        ("lastIndexOf", [string x, long to]) => s.AsSpan(0, Math.Min(s.Length, At(s, to) + x.Length)).LastIndexOf(x) is int at ? (long)at
            : 0L,
        ("lowerAscii", []) => string.Create(s.Length, s, static (to, from) => Encode(from, to, char.IsAsciiLetterUpper, 32)),
        ("upperAscii", []) => string.Create(s.Length, s, static (to, from) => Encode(from, to, char.IsAsciiLetterLower, -32)),
        ("replace", [string x, string y]) => Replace(s, x, y, -1),
        ("replace", [string x, string y, long n]) => Replace(s, x, y, n),
        ("split", [string x]) => Split(s, x, -1),
        ("split", [string x, long n]) => Split(s, x, n),
        ("substring", [long from]) => s[At(s, from)..],
        ("substring", [long from, long to]) => from <= to ? s[At(s, from)..At(s, to)]
            : throw new CelException($"invalid substring range. start: {from}, end: {to}"),
        ("trim", []) => s.Trim(),
        ("reverse", []) => string.Concat(s.EnumerateRunes().Reverse()),
        ("format", [IReadOnlyList<object?> items]) => Format(s, items),
        _ => null,
    };

    private static void Encode(string from, Span<char> to, Func<char, bool> changes, int by)
    {
        for (int i = 0; i < from.Length; i++)
        {
            to[i] = changes(from[i]) ? (char)(from[i] + by) : from[i];
        }
    }

    private static int At(string s, long index) =>
        index >= 0 && index <= s.Length ? (int)index : throw new CelException($"index out of range: {index}");

    private static Regex Expression(string pattern)
    {
        try
        {
            return GoRegex.Compile(pattern);
        }
        catch (ArgumentException e)
        {
            throw new CelException($"error parsing regexp: {e.Message}");
        }
    }

    private static object?[] Found(string s, string pattern, int most) =>
        [.. Expression(pattern).Matches(s).Take(most).Select(m => (object?)m.Value)];

    private static string Replace(string s, string old, string with, long times)
    {
        StringBuilder text = new();
        int at = 0;
        while (times != 0 && old.Length > 0 && s.IndexOf(old, at, StringComparison.Ordinal) is int next and >= 0)
        {
            text.Append(s, at, next - at).Append(with);
            at = next + old.Length;
            times--;
        }

        return text.Append(s, at, s.Length - at).ToString();
    }

    private static object?[] Split(string s, string by, long most)
    {
        if (most == 0)
        {
            return [];
        }

        string[] parts = by.Length == 0 ? [.. s.EnumerateRunes().Select(r => r.ToString())]
            : s.Split(by, most < 0 ? int.MaxValue : (int)Math.Min(most, int.MaxValue));
        return [.. parts];
    }

    private static string Format(string form, IReadOnlyList<object?> items)
    {
        StringBuilder text = new();
        int next = 0;
        for (int i = 0; i < form.Length; i++)
        {
            if (form[i] != '%')
            {
                text.Append(form[i]);
                continue;
            }

            int start = ++i;
            while (i < form.Length && (char.IsAsciiDigit(form[i]) || form[i] == '.'))
            {
                i++;
            }

            if (i >= form.Length)
            {
                throw new CelException("unexpected end of string");
            }

            if (form[i] == '%')
            {
                text.Append('%');
                continue;
            }

            object? item = next < items.Count ? items[next++] : throw new CelException($"index {next} out of range");
            int digits = form[start..i].Split('.') is [_, { Length: > 0 } d] ? int.Parse(d, CultureInfo.InvariantCulture) : 6;
            text.Append((form[i], item) switch
            {
                ('s', _) => Show(item),
                ('d', long or ulong) => Conversions.Text(item),
                ('f', double or long or ulong) => Convert.ToDouble(item, CultureInfo.InvariantCulture).ToString("F" + digits,
                    CultureInfo.InvariantCulture),
                ('e', double or long or ulong) => Convert.ToDouble(item, CultureInfo.InvariantCulture)
                    .ToString("0." + new string('0', digits) + "e+00", CultureInfo.InvariantCulture),
                ('x', long l) => l.ToString("x", CultureInfo.InvariantCulture),
                ('X', long l) => l.ToString("X", CultureInfo.InvariantCulture),
                ('x', string s) => Convert.ToHexStringLower(Encoding.UTF8.GetBytes(s)),
                ('X', string s) => Convert.ToHexString(Encoding.UTF8.GetBytes(s)),
                ('x', ulong u) => u.ToString("x", CultureInfo.InvariantCulture),
                ('X', ulong u) => u.ToString("X", CultureInfo.InvariantCulture),
                ('x', byte[] b) => Convert.ToHexStringLower(b),
                ('X', byte[] b) => Convert.ToHexString(b),
                ('o', long l) => Convert.ToString(l, 8),
                ('o', ulong u) => Convert.ToString(unchecked((long)u), 8),
                ('b', long l) => Convert.ToString(l, 2),
                ('b', ulong u) => u.ToString("b", CultureInfo.InvariantCulture),
                ('b', bool b) => b ? "1" : "0",
                _ => throw new CelException($"error during formatting: unrecognized formatting clause \"{form[i]}\""),
            });
        }

        return text.ToString();
    }

    private static string Show(object? item) => item switch
    {
        null => "null",
        IReadOnlyList<object?> list => "[" + string.Join(", ", list.Select(Show)) + "]",
        CelMap map => "{" + string.Join(", ",
            map.Keys.Select(k => (Show(k), map.TryGet(k, out object? v) ? Show(v) : "")).OrderBy(p => p.Item1, StringComparer.Ordinal)
            .Select(p => $"{p.Item1}: {p.Item2}")) + "}",
        CelType type => type.Name,
        _ => Conversions.Text(item),
    };
}
