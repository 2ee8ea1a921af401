using System.Text;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Base;

namespace Kapell.Consul.Text;

/// <summary>Compiles the <c>filter</c> parameter, such as <c>Meta.env == prod and "a" in Tags</c>, to a test of an item's JSON.</summary>
internal sealed partial class Filter
{
    public const int LengthMax = 8192;
    private const int DepthMax = 32;
    private readonly Queue<string> _tokens = new();
    private readonly IReadOnlyCollection<string> _selectors;

    private Filter(IReadOnlyCollection<string> selectors) => _selectors = selectors;

    /// <param name="selectors">The paths that an item has. <c>Meta.*</c> stands for a map and all below it.</param>
    /// <exception cref="ConsulException">The expression is invalid.</exception>
    public static Func<JsonNode?, bool> Compile(string? expression, IReadOnlyCollection<string> selectors)
    {
        if (string.IsNullOrEmpty(expression))
        {
            return static _ => true;
        }

        if (expression.Length > LengthMax)
        {
            throw Fault($"the filter has more than {LengthMax} characters");
        }

        Filter filter = new(selectors);
        foreach (Match token in Token().Matches(expression))
        {
            filter._tokens.Enqueue(token.Value);
        }

        Func<JsonNode?, bool> test = filter.Or(0);
        return filter._tokens.TryPeek(out string? rest) ? throw Fault($"expected \"and\", \"or\" or the end before {rest}") : test;
    }

    /// <summary>Compiles a user's pattern so that matching takes linear time, as in Go.</summary>
    public static Regex Pattern(string pattern, string what)
    {
        try
        {
            return Machinery.GoRegex.CompileStored(pattern); // prepared queries and binding rules store theirs
        }
        catch (ArgumentException e)
        {
            throw new ConsulException($"{what}: error parsing regexp: {e.Message}");
        }
    }

    private static ConsulException Fault(string why) => new("Failed to create boolean expression evaluator: " + why);

    // A path that leads through a list, such as Checks.Status, matches if it does for any element.
    private static bool Any(JsonNode? node, ReadOnlySpan<string> path, Func<JsonNode?, bool> test)
    {
        if (path.IsEmpty || node is not JsonArray list)
        {
            return path.IsEmpty ? test(node) : Any((node as JsonObject)?[path[0]], path[1..], test);
        }

        foreach (JsonNode? element in list)
        {
            if (Any(element, path, test))
            {
                return true;
            }
        }

        return false;
    }

    private static bool Contains(JsonNode? node, string value) => node switch
    {
        JsonArray list => list.Any(element => element?.ToString() == value),
        JsonObject map => map.ContainsKey(value),
        _ => node?.ToString().Contains(value, StringComparison.Ordinal) == true,
    };

    private static string ValueOf(string token)
    {
        try
        {
            return token switch
            {
                ['`', .. string raw, '`'] => raw,
                ['"', .., '"'] => Fields.Parse(Encoding.UTF8.GetBytes(token)).GetString()!,
                [_, .., '_'] => token,
                [.., char last] when char.IsAsciiLetterOrDigit(last) => token,
                _ => throw Fault($"expected a value before {token}"),
            };
        }
        catch (FormatException)
        {
            throw Fault($"the string {token} has an invalid escape");
        }
    }

    private Func<JsonNode?, bool> Or(int depth)
    {
        List<List<Func<JsonNode?, bool>>> alternatives = [[Unary(depth)]];
        while (_tokens.TryPeek(out string? word) && word is "and" or "or")
        {
            if (Next() == "or")
            {
                alternatives.Add([]);
            }

            alternatives[^1].Add(Unary(depth));
        }

        return item => alternatives.Exists(all => all.TrueForAll(test => test(item)));
    }

    private Func<JsonNode?, bool> Unary(int depth)
    {
        if (depth > DepthMax)
        {
            throw Fault($"the filter is nested more than {DepthMax} levels deep");
        }

        if (Take("not"))
        {
            Func<JsonNode?, bool> negated = Unary(depth + 1);
            return item => !negated(item);
        }

        if (!Take("("))
        {
            return Comparison();
        }

        Func<JsonNode?, bool> inner = Or(depth + 1);
        return Take(")") ? inner : throw Fault("expected )");
    }

    private Func<JsonNode?, bool> Comparison()
    {
        (string first, string[] path) = Operand();
        bool isNegated = Take("not");
        string verb = Next();
        Func<JsonNode?, bool> test;
        if (verb == "is" && !isNegated)
        {
            isNegated = Take("not");
            test = Take("empty") ? static n => n is null or JsonArray { Count: 0 } or JsonObject { Count: 0 } || n.ToString().Length == 0
                : throw Fault("expected \"empty\"");
        }
        else
        {
            string value = ValueOf(verb == "in" ? first : Next());
            path = verb == "in" ? Operand().Path : path;
            Regex? pattern = verb == "matches" ? Pattern(value, "Failed to create boolean expression evaluator") : null;
            test = verb switch
            {
                "==" or "!=" when !isNegated => n => (n?.ToString() ?? "") == value,
                "in" or "contains" => n => Contains(n, value),
                "matches" => n => pattern!.IsMatch((n?.ToString()).AsSpan()),
                _ => throw Fault($"expected ==, !=, is, in, contains or matches before {verb}"),
            };
            isNegated |= verb == "!=";
        }

        string selector = string.Join('.', path);
        return _selectors.Any(s => s == selector || s.StartsWith(selector + ".", StringComparison.Ordinal)
            || (s.EndsWith('*') && selector.StartsWith(s[..^1], StringComparison.Ordinal)))
            ? item => Any(item, path, n => test(n) != isNegated) : throw Fault($"Selector {GoQuote.Of(selector)} is not valid");
    }

    private (string Token, string[] Path) Operand()
    {
        string token = Next();
        List<string> path = [.. token.Split('.')];
        while (Take("["))
        {
            path.Add(ValueOf(Next()));
            _ = Take("]") ? 0 : throw Fault("expected ]");
        }

        return (token, [.. path]);
    }

    private string Next() => _tokens.TryDequeue(out string? token) ? token : throw Fault("the filter ends too early");

    private bool Take(string wanted) => _tokens.TryPeek(out string? token) && token == wanted && _tokens.TryDequeue(out _);

    [GeneratedRegex(@"""(?>[^""\\]+|\\.)*""|`[^`]*`|-?[A-Za-z0-9_][A-Za-z0-9_./-]*|[=!]=|\S")]
    private static partial Regex Token();
}
