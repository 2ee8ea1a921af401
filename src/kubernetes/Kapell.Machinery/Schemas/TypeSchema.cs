using System.Text;

namespace Kapell.Machinery.Schemas;

/// <summary>The schema of one API object type: its fields, their merge rules and descriptions. Immutable and thread-safe.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class TypeSchema
{
    private readonly Dictionary<string, int> _byName;
    private readonly FieldSchema[] _fields;

    internal TypeSchema(string name, string description, bool atomic, GroupVersionKind? kind, IReadOnlyList<FieldSchema> fields)
    {
        Name = name;
        GoName = name[(name.LastIndexOf('.') + 1)..];
        Description = description;
        Atomic = atomic;
        Kind = kind;
        _fields = [.. fields];
        _byName = Enumerable.Range(0, fields.Count).ToDictionary(i => fields[i].Name, StringComparer.Ordinal);
        OpenValue = new ValueSchema(ValueKind.Object, null, () => this, GoName);
    }

    /// <summary>The type's OpenAPI name, such as <c>io.k8s.api.core.v1.Pod</c>.</summary>
    public string Name { get; }

    /// <summary>The last part of the name: <c>DeploymentSpec</c>.</summary>
    public string GoName { get; }

    /// <summary>The type's description in OpenAPI documents; may be empty.</summary>
    public string Description { get; }

    /// <summary>True if server-side apply owns and replaces an object of this type as a whole (structType=atomic).</summary>
    public bool Atomic { get; }

    /// <summary>True for a type in a custom resource, whose undeclared fields are <see cref="ValueSchema.FreeForm"/>.</summary>
    internal bool IsCustom { get; init; }

    /// <summary>True for a type in a custom resource that declares no fields, or preserves unknown ones.</summary>
    internal bool IsFreeForm { get; init; }

    /// <summary>The group, version and kind of a top-level type; null for a type that only occurs nested.</summary>
    public GroupVersionKind? Kind { get; }

    /// <summary>The fields, sorted by name.</summary>
    public IReadOnlyList<FieldSchema> Fields => _fields;

    internal ReadOnlySpan<FieldSchema> FieldSpan => _fields;

    internal FieldSchema[] AlwaysWritten => field ??= Array.FindAll(_fields, static f => f.IsAlwaysWritten);

    /// <summary>For each field, true if Go writes null to JSON when a protobuf message lacks it.</summary>
    internal bool[] NullIfAbsent => field ??= Array.ConvertAll(_fields, static f =>
        f is { Wire.ZeroShown: true, Value.Kind: ValueKind.List or ValueKind.Map or ValueKind.Time or ValueKind.MicroTime });

    /// <summary>The fields by their protobuf numbers; empty when the type has no protobuf form.</summary>
    internal WireNode Wire => field ??= WireNode.Of(Fields);

    /// <summary>The schema of a value that is an object of this type.</summary>
    public ValueSchema OpenValue { get; }

    /// <summary>The UTF-8 names, first bytes and indexes of the fields, by the name's length, which few of them share.</summary>
    private (byte[] Name, byte First, int Index)[][] ByLength => field ??= GroupByLength(_fields);

    /// <summary>Returns the field with the given case-sensitive name, or null.</summary>
    public FieldSchema? Field(string name) => _byName.TryGetValue(name, out int index) ? _fields[index] : null;

    internal FieldSchema? Field(ReadOnlySpan<byte> name) => IndexOf(name) is >= 0 and int index ? _fields[index] : null;

    internal int IndexOf(string name) => _byName.TryGetValue(name, out int index) ? index : -1;

    /// <returns>The index in <see cref="Fields"/> of the field with this UTF-8 name; -1 if the type lacks it.</returns>
    internal int IndexOf(ReadOnlySpan<byte> name)
    {
        const int SearchedMax = 64; // a custom resource may declare thousands of fields
        if (_fields.Length > SearchedMax)
        {
            return IndexOf(Encoding.UTF8.GetString(name));
        }

        (byte[], byte, int)[][] byLength = ByLength;
        byte wanted = name.IsEmpty ? default : name[0];
        foreach ((byte[] known, byte first, int index) in name.Length < byLength.Length ? byLength[name.Length] : [])
        {
            if (first == wanted && name.SequenceEqual(known))
            {
                return index;
            }
        }

        return -1;
    }

    /// <inheritdoc/>
    public override string ToString() => Name;

    private static (byte[], byte, int)[][] GroupByLength(FieldSchema[] fields)
    {
        ILookup<int, (byte[], byte, int)> groups = fields.Select(static f => Encoding.UTF8.GetBytes(f.Name))
            .Select(static (name, i) => (name, name.FirstOrDefault(), i)).ToLookup(static f => f.name.Length);
        return [.. Enumerable.Range(0, groups.Select(static g => g.Key + 1).DefaultIfEmpty().Max()).Select(n => groups[n].ToArray())];
    }
}
