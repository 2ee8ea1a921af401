using System.Globalization;

namespace Kapell.Machinery;

/// <summary>
/// The immutable path of a field in an object, such as <c>spec.containers[0].ports[1].name</c> or <c>metadata.labels[app]</c>.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class FieldPath
{
    // Validation builds a path for each field, but only an error needs its text.
    private readonly FieldPath? _parent;
    private readonly string _step;
    private readonly bool _isSubscript;

    private FieldPath(FieldPath? parent, string step, bool isSubscript) => (_parent, _step, _isSubscript) = (parent, step, isSubscript);

    /// <summary>The empty path, which denotes the object itself.</summary>
    public static FieldPath Root { get; } = new(null, "", false);

    /// <summary>Creates a path from field names, starting at the root.</summary>
    public static FieldPath New(params ReadOnlySpan<string> names) => Root.Child(names);

    /// <summary>Returns this path extended by field names: <c>spec.template</c>.</summary>
    public FieldPath Child(params ReadOnlySpan<string> names)
    {
        FieldPath path = this;
        foreach (string name in names)
        {
            path = new FieldPath(path, name, false);
        }

        return path;
    }

    /// <summary>Returns this path extended by a list index: <c>containers[0]</c>.</summary>
    public FieldPath Index(int index) => Key(index.ToString(CultureInfo.InvariantCulture));

    /// <summary>Returns this path extended by a map key: <c>labels[app]</c>.</summary>
    public FieldPath Key(string key) => new(this, key, true);

    /// <inheritdoc/>
    public override string ToString() => Text() is { Length: > 0 } text ? text : "<nil>";

    private string Text()
    {
        string above = _parent?.Text() ?? "";
        return _isSubscript ? $"{above}[{_step}]" : above.Length == 0 ? _step : $"{above}.{_step}";
    }
}
