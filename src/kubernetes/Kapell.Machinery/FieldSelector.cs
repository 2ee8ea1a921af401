using System.Text;

namespace Kapell.Machinery;

/// <summary>One term of a field selector: <c>field=value</c> or <c>field!=value</c>.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed record FieldRequirement(string Field, string Value, bool Negated)
{
    /// <inheritdoc/>
    public override string ToString() =>
        Field + (Negated ? "!=" : "=") +
        Value.Replace("\\", "\\\\", StringComparison.Ordinal).Replace(",", "\\,", StringComparison.Ordinal).Replace("=", "\\=",
            StringComparison.Ordinal);
}

/// <summary>An immutable field selector. An object matches if all its terms match.</summary>
/// <remarks>Kubernetes: k8s.io/apimachinery/pkg/fields Selector</remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class FieldSelector
{
    private FieldSelector(IReadOnlyList<FieldRequirement> requirements) => Requirements = requirements;

    /// <summary>The empty selector, which matches every object.</summary>
    public static FieldSelector Everything { get; } = new([]);

    /// <summary>The selector's terms.</summary>
    public IReadOnlyList<FieldRequirement> Requirements { get; }

    /// <summary>True if the selector has no terms and so matches every object.</summary>
    public bool IsEverything => Requirements.Count == 0;

    /// <summary>Parses a selector such as <c>spec.nodeName=a,status.phase!=Failed</c>.</summary>
    /// <exception cref="StatusException">BadRequest with upstream's message.</exception>
    public static FieldSelector Parse(string text) =>
        TryParse(text, out FieldSelector selector, out string error) ? selector : throw new StatusException(Status.BadRequest(error));

    /// <summary>Parses a selector; returns false with upstream's error message if it is malformed.</summary>
    public static bool TryParse(string text, out FieldSelector selector, out string error)
    {
        selector = Everything;
        error = "";
        if (text.Length == 0)
        {
            return true;
        }

        List<FieldRequirement> requirements = [];
        foreach (string term in Terms(text).Order(StringComparer.Ordinal).Where(t => t.Length > 0))
        {
            int at = term.IndexOf('=', StringComparison.Ordinal);
            if (at < 0)
            {
                error = $"invalid selector: '{text}'; can't understand '{term}'";
                return false;
            }

            bool negated = at > 0 && term[at - 1] == '!';
            int value = at + 1 < term.Length && term[at + 1] == '=' && !negated ? at + 2 : at + 1;
            if (!TryUnescape(term[value..], out string plain, out error))
            {
                return false;
            }

            string field = term[..(negated ? at - 1 : at)];
            if (field.Length + plain.Length > 0) // upstream drops a bare operator
            {
                requirements.Add(new FieldRequirement(field, plain, negated));
            }
        }

        selector = new FieldSelector(requirements);
        return true;
    }

    /// <summary>Returns the value that the selector requires a field to equal; null if it requires none.</summary>
    public string? ExactValue(string field) => Requirements.FirstOrDefault(r => r.Field == field && !r.Negated)?.Value;

    /// <summary>True if an object's fields satisfy all terms.</summary>
    /// <param name="lookup">Returns the value of a field by its name; "" if the field is absent.</param>
    public bool Matches(Func<string, string> lookup)
    {
        foreach (FieldRequirement r in Requirements)
        {
            if (lookup(r.Field) == r.Value == r.Negated)
            {
                return false;
            }
        }

        return true;
    }

    /// <inheritdoc/>
    public override string ToString() => string.Join(",", Requirements);

    private static List<string> Terms(string text)
    {
        List<string> terms = [];
        int start = 0;
        for (int i = 0; i < text.Length; i++)
        {
            if (text[i] == '\\')
            {
                i++;
            }
            else if (text[i] == ',')
            {
                terms.Add(text[start..i]);
                start = i + 1;
            }
        }

        terms.Add(text[start..]);
        return terms;
    }

    private static bool TryUnescape(string value, out string plain, out string error)
    {
        plain = value;
        error = "";
        StringBuilder result = new();
        for (int i = 0; i < value.Length; i++)
        {
            char c = value[i];
            if (c == '\\')
            {
                i++;
                if (i >= value.Length || value[i] is not ('\\' or ',' or '='))
                {
                    error = "invalid field selector: invalid escape sequence: \\" + (i < value.Length ? value[i].ToString() : "");
                    return false;
                }

                c = value[i];
            }
            else if (c is ',' or '=')
            {
                // Upstream's message shows the character's numeric code.
                error = $"invalid field selector: unescaped character in value: {(int)c}";
                return false;
            }

            result.Append(c);
        }

        plain = result.ToString();
        return true;
    }
}
