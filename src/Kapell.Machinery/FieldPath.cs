using System.Globalization;

namespace Kapell.Machinery;

/// <summary>
/// The immutable path of a field in an object, such as <c>spec.containers[0].ports[1].name</c> or <c>metadata.labels[app]</c>.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class FieldPath
{
    private readonly string _text;

    private FieldPath(string text) => _text = text;

    /// <summary>The empty path, which denotes the object itself.</summary>
    public static FieldPath Root { get; } = new("");

    /// <summary>Creates a path from field names, starting at the root.</summary>
    public static FieldPath New(params ReadOnlySpan<string> names) => Root.Child(names);

    /// <summary>Returns this path extended by field names: <c>spec.template</c>.</summary>
    public FieldPath Child(params ReadOnlySpan<string> names)
    {
        string text = _text;
        foreach (string name in names)
        {
            text = text.Length == 0 ? name : text + "." + name;
        }

        return new FieldPath(text);
    }

    /// <summary>Returns this path extended by a list index: <c>containers[0]</c>.</summary>
    public FieldPath Index(int index) => new(_text + "[" + index.ToString(CultureInfo.InvariantCulture) + "]");

    /// <summary>Returns this path extended by a map key: <c>labels[app]</c>.</summary>
    public FieldPath Key(string key) => new(_text + "[" + key + "]");

    /// <inheritdoc/>
    public override string ToString() => _text.Length == 0 ? "<nil>" : _text;
}
