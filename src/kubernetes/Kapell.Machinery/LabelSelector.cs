using System.Text.Json;

namespace Kapell.Machinery;

/// <summary>An immutable label selector. An object matches if its labels satisfy all requirements.</summary>
/// <remarks>Kubernetes: k8s.io/apimachinery/pkg/labels Selector</remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class LabelSelector
{
    private readonly bool _nothing;

    private LabelSelector(IReadOnlyList<LabelRequirement> requirements, bool nothing)
    {
        Requirements = requirements;
        _nothing = nothing;
    }

    /// <summary>The empty selector, which matches every object.</summary>
    public static LabelSelector Everything { get; } = new([], nothing: false);

    /// <summary>The selector that matches no object, which is the meaning of an absent metav1.LabelSelector.</summary>
    public static LabelSelector Nothing { get; } = new([], nothing: true);

    /// <summary>The requirements, sorted by key.</summary>
    public IReadOnlyList<LabelRequirement> Requirements { get; }

    /// <summary>True if the selector is empty and so matches every object.</summary>
    public bool IsEverything => Requirements.Count == 0 && !_nothing;

    /// <summary>True if this is <see cref="Nothing"/>.</summary>
    public bool IsNothing => _nothing;

    /// <summary>Parses the string form: <c>a=b,c!=d,e in (x,y),!f,g&gt;1</c>. An empty string matches everything.</summary>
    /// <exception cref="StatusException">BadRequest with upstream's message.</exception>
    public static LabelSelector Parse(string text) =>
        TryParse(text, out LabelSelector selector, out string error) ? selector : throw new StatusException(Status.BadRequest(error));

    /// <summary>Parses the string form; returns false with upstream's error message if it is malformed.</summary>
    public static bool TryParse(string text, out LabelSelector selector, out string error)
    {
        List<LabelRequirement>? requirements = new LabelSelectorParser(text).Parse(out error);
        selector = requirements is null ? Nothing : Of(requirements);
        return requirements is not null;
    }

    /// <summary>Converts a metav1.LabelSelector. An absent or null one matches nothing, an empty object everything.</summary>
    /// <exception cref="StatusException">BadRequest with upstream's message.</exception>
    public static LabelSelector FromJson(JsonElement selector) =>
        TryFromJson(selector, out LabelSelector result, out string error) ? result : throw new StatusException(Status.BadRequest(error));

    /// <summary>Converts a metav1.LabelSelector; returns false with upstream's error message if it is invalid.</summary>
    public static bool TryFromJson(JsonElement selector, out LabelSelector result, out string error)
    {
        result = Nothing;
        error = "";
        if (selector.ValueKind != JsonValueKind.Object)
        {
            return true;
        }

        List<LabelRequirement> requirements = [];
        foreach ((string key, string value) in selector.TextMap("matchLabels").OrderBy(p => p.Key, StringComparer.Ordinal))
        {
            requirements.Add(new LabelRequirement(key, LabelOperator.Equal, [value]));
        }

        foreach (JsonElement expression in selector.Items("matchExpressions"))
        {
            string op = expression.Text("operator");
            LabelOperator? known = op switch
            {
                "In" => LabelOperator.In,
                "NotIn" => LabelOperator.NotIn,
                "Exists" => LabelOperator.Exists,
                "DoesNotExist" => LabelOperator.DoesNotExist,
                "Gt" => LabelOperator.GreaterThan,
                "Lt" => LabelOperator.LessThan,
                _ => null,
            };
            if (known is null)
            {
                error = $"\"{op}\" is not a valid label selector operator";
                return false;
            }

            string[] values = [.. expression.Items("values").Where(v => v.ValueKind == JsonValueKind.String).Select(v => v.GetString()!)];
            requirements.Add(new LabelRequirement(expression.Text("key"), known.Value, values));
        }

        foreach (LabelRequirement r in requirements)
        {
            if (LabelRequirement.Fault(r.Key, r.Operator, r.Values) is { } fault)
            {
                error = fault;
                return false;
            }
        }

        result = Of(requirements);
        return true;
    }

    /// <summary>
    /// Creates a selector that requires all of the given labels, as spec.selector of a Service or ReplicationController does. An empty map
    /// matches everything.
    /// </summary>
    public static LabelSelector FromMap(IReadOnlyDictionary<string, string> labels) =>
        Of([.. labels.Select(p => new LabelRequirement(p.Key, LabelOperator.Equal, [p.Value]))]);

    /// <summary>Creates a selector from requirements without validating them, as node selectors need.</summary>
    public static LabelSelector Of(IReadOnlyList<LabelRequirement> requirements) =>
        requirements.Count == 0 ? Everything : new([.. requirements.OrderBy(r => r.Key, StringComparer.Ordinal)], nothing: false);

    /// <summary>True if the labels satisfy all requirements.</summary>
    public bool Matches(IReadOnlyDictionary<string, string> labels)
    {
        foreach (LabelRequirement requirement in Requirements)
        {
            if (!requirement.Matches(labels))
            {
                return false;
            }
        }

        return !_nothing;
    }

    /// <inheritdoc/>
    public override string ToString() => string.Join(",", Requirements);
}
