using System.Globalization;
using System.Text.Json;

namespace Kapell.Machinery.Structural;

/// <summary>
/// The JSONPath subset for printer columns, scale subresources and selectable fields: <c>.spec.a</c>, <c>.a[0]</c>, <c>.a[*].b</c>,
/// <c>.a['b.c']</c>, <c>.conditions[?(@.type=="Ready")].status</c>.
/// </summary>
/// <remarks>Kubernetes: k8s.io/client-go/util/jsonpath</remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class SimpleJsonPath
{
    private readonly IReadOnlyList<Func<JsonElement, IEnumerable<JsonElement>>> _steps;

    private SimpleJsonPath(string text, IReadOnlyList<Func<JsonElement, IEnumerable<JsonElement>>> steps)
    {
        Text = text;
        _steps = steps;
    }

    /// <summary>The text that the path was parsed from.</summary>
    public string Text { get; }

    /// <summary>Parses a path, with or without surrounding braces.</summary>
    /// <exception cref="FormatException">The path is malformed.</exception>
    public static SimpleJsonPath Parse(string text)
    {
        string path = text.Trim().TrimStart('{').TrimEnd('}').Trim();
        if (path.Length > 0 && path[0] is not ('.' or '[' or '$'))
        {
            throw new FormatException("must be a simple json path starting with .");
        }

        List<Func<JsonElement, IEnumerable<JsonElement>>> steps = [];
        for (int i = path.StartsWith('$') ? 1 : 0; i < path.Length;)
        {
            i = path[i] switch
            {
                '.' => Field(path, i + 1, steps),
                '[' => Bracket(path, i, steps),
                _ => throw new FormatException($"unexpected \"{path[i]}\" at position {i}"),
            };
        }

        return new SimpleJsonPath(text, steps);
    }

    internal static bool IsValid(string text)
    {
        try
        {
            Parse(text);
            return true;
        }
        catch (FormatException)
        {
            return false;
        }
    }

    /// <summary>Returns all elements that the path selects.</summary>
    public IReadOnlyList<JsonElement> Find(JsonElement root)
    {
        IEnumerable<JsonElement> found = [root];
        foreach (Func<JsonElement, IEnumerable<JsonElement>> step in _steps)
        {
            found = found.SelectMany(step);
        }

        return [.. found];
    }

    private static int Field(string path, int start, List<Func<JsonElement, IEnumerable<JsonElement>>> steps)
    {
        System.Text.StringBuilder name = new();
        int i = start;
        for (; i < path.Length && path[i] is not ('.' or '['); i++)
        {
            // A backslash escapes a dot inside a name.
            name.Append(path[i] == '\\' && i + 1 < path.Length ? path[++i] : path[i]);
        }

        if (name.Length > 0)
        {
            steps.Add(name.ToString() == "*" ? All : Named(name.ToString()));
        }

        return i;
    }

    private static int Bracket(string path, int start, List<Func<JsonElement, IEnumerable<JsonElement>>> steps)
    {
        char quote = '\0';
        int end = start + 1;
        for (; end < path.Length && (quote != '\0' || path[end] != ']'); end++)
        {
            quote = quote == '\0' && path[end] is '\'' or '"' ? path[end] : quote == path[end] ? '\0' : quote;
        }

        if (end >= path.Length)
        {
            throw new FormatException("unterminated array");
        }

        string inside = path[(start + 1)..end].Trim();
        if (inside == "*")
        {
            steps.Add(All);
        }
        else if (int.TryParse(inside, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out int index))
        {
            steps.Add(e => e.ValueKind == JsonValueKind.Array && (index < 0 ? e.GetArrayLength() + index : index) is int at && at >= 0
                && at < e.GetArrayLength() ? [e[at]] : []);
        }
        else if (inside.Length > 1 && inside[0] is '\'' or '"')
        {
            steps.Add(Named(inside[1..^1]));
        }
        else if (inside.StartsWith("?(", StringComparison.Ordinal) && inside.EndsWith(')'))
        {
            steps.Add(Filter(inside[2..^1]));
        }
        else
        {
            throw new FormatException($"invalid array index {inside}");
        }

        return end + 1;
    }

    private static Func<JsonElement, IEnumerable<JsonElement>> Filter(string condition)
    {
        string[] operators = ["==", "!="];
        string? with = Array.Find(operators, o => condition.Contains(o, StringComparison.Ordinal));
        int at = with is null ? condition.Length : condition.IndexOf(with, StringComparison.Ordinal);
        string left = condition[..at].Trim();
        if (!left.StartsWith('@'))
        {
            throw new FormatException($"unrecognized filter {condition}");
        }

        SimpleJsonPath path = Parse(left[1..]);
        string right = with is null ? "" : condition[(at + 2)..].Trim().Trim('"', '\'');
        return e => e.ValueKind != JsonValueKind.Array ? [] : e.EnumerateArray().Where(item =>
        {
            IReadOnlyList<JsonElement> found = path.Find(item);
            return with is null ? found.Count > 0 : found.Any(f => f.ToString() == right) == (with == "==");
        });
    }

    private static Func<JsonElement, IEnumerable<JsonElement>> Named(string name) =>
        e => e.ValueKind == JsonValueKind.Object && e.TryGetProperty(name, out JsonElement value) ? [value] : [];

    private static IEnumerable<JsonElement> All(JsonElement e) => e.ValueKind switch
    {
        JsonValueKind.Array => e.EnumerateArray(),
        JsonValueKind.Object => e.EnumerateObject().Select(p => p.Value),
        _ => [],
    };
}
