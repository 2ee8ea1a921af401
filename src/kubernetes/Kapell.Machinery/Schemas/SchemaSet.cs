using System.Text;
using System.Text.Json;

namespace Kapell.Machinery.Schemas;

/// <summary>An immutable set of API type schemas, read from the output of tools/Kapell.SchemaGen.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class SchemaSet
{
    /// <summary>The schema of an object without fields, where only its presence matters.</summary>
    private static readonly TypeSchema Empty = new("empty", "", atomic: false, null, []);

    // A type is read at its first use: most clusters use a small part of them.
    private readonly Dictionary<string, Lazy<TypeSchema>> _types = new(StringComparer.Ordinal);
    private readonly Dictionary<GroupVersionKind, Lazy<TypeSchema>> _kinds = [];

    private SchemaSet()
    {
    }

    /// <summary>The types by OpenAPI name, such as <c>io.k8s.api.core.v1.Pod</c>.</summary>
    public IReadOnlyDictionary<string, TypeSchema> Types => field ??= _types.ToDictionary(static t => t.Key, static t => t.Value.Value);

    /// <summary>Reads a schema document of the form <c>{"types": {...}}</c>.</summary>
    /// <exception cref="JsonException">The document is malformed.</exception>
    public static SchemaSet Read(ReadOnlyMemory<byte> utf8)
    {
        SchemaSet set = new();
        RawJson.Validate(utf8.Span);
        for (RawJson types = new(RawJson.From(utf8.Span, "types"u8)); types.MoveNext();)
        {
            (string name, byte[] json) = (Encoding.UTF8.GetString(types.Name), types.Value.ToArray());
            string Text(ReadOnlySpan<byte> key) => RawJson.Text(RawJson.From(json, key));
            GroupVersionKind? kind = Text("kind"u8) is { Length: > 0 } named ? new(Text("group"u8), Text("version"u8), named) : null;
            set._types[name] = new(() => set.ReadType(name, kind, new KubeObject(json).Root));
            if (kind is not null)
            {
                set._kinds[kind.Value] = set._types[name];
            }
        }

        return set;
    }

    /// <summary>Returns the type with the given OpenAPI name.</summary>
    /// <exception cref="KeyNotFoundException">No such type.</exception>
    public TypeSchema Get(string name) => Find(name) ?? throw new KeyNotFoundException($"no type {name} in the embedded schema");

    /// <summary>Returns the type with the given OpenAPI name, or null.</summary>
    public TypeSchema? Find(string name) => _types.GetValueOrDefault(name)?.Value;

    /// <summary>Returns the type of a group, version and kind, or null.</summary>
    public TypeSchema? Find(GroupVersionKind kind) => _kinds.GetValueOrDefault(kind)?.Value;

    private TypeSchema ReadType(string name, GroupVersionKind? kind, JsonElement type)
    {
        string package = string.Join('.', name.Split('.')[..^1]);
        FieldSchema[] fields = [.. type.GetProperty("fields").EnumerateObject().Select(f => ReadField(f.Name, f.Value, package))];
        return new TypeSchema(name, type.Text("description"), type.Bool("atomic"), kind, fields);
    }

    private FieldSchema ReadField(string name, JsonElement field, string package)
    {
        string list = field.Text("list");
        string keys = field.Text("keys");
        string strategy = field.Text("strategy");
        return new FieldSchema
        {
            Name = name,
            Value = Shape(field.Text("type"), field.Text("go"), package),
            Description = field.Text("description"),
            Required = field.Get("required").ValueKind == JsonValueKind.String,
            PatchStrategy = strategy.Length == 0 ? [] : strategy.Split(','),
            PatchMergeKey = field.Text("key"),
            ListType = list switch { "set" => ListType.Set, "map" => ListType.Map, _ => ListType.Atomic },
            HasListType = list.Length > 0,
            ListMapKeys = keys.Length == 0 ? [] : keys.Split(','),
            Atomic = field.Text("map") == "atomic" || field.Text("struct") == "atomic",
            Granular = field.Text("struct") == "granular",
            LacksOmitEmpty = field.Get("written").ValueKind == JsonValueKind.String,
            AlwaysThere = field.Get("value").ValueKind == JsonValueKind.String
                || (name == "metadata" && !field.Text("type").Contains(':', StringComparison.Ordinal)),
            DefaultJson = field.Text("default"),
            Wire = WirePlace.Parse(field.Text("wire")),
        };
    }

    private ValueSchema Shape(string shape, string goName, string package)
    {
        if (shape.StartsWith("list:", StringComparison.Ordinal))
        {
            ValueSchema items = Shape(shape[5..], goName, package);
            return new ValueSchema(ValueKind.List, items, null, "[]" + items.GoName);
        }

        if (shape.StartsWith("map:", StringComparison.Ordinal))
        {
            ValueSchema items = Shape(shape[4..], goName, package);
            return new ValueSchema(ValueKind.Map, items, null, "map[string]" + items.GoName);
        }

        ValueSchema Plain(ValueKind kind, string go) =>
            new(kind, null, null, goName.Length == 0 ? go : goName.Contains('.', StringComparison.Ordinal) ? goName : "v1." + goName);
        return shape switch
        {
            "text" => Plain(ValueKind.Text, "string"),
            "int32" => Plain(ValueKind.Int32, "int32"),
            "int64" => Plain(ValueKind.Int64, "int64"),
            "bool" => Plain(ValueKind.Boolean, "bool"),
            "double" => Plain(ValueKind.Double, "float64"),
            "bytes" => Plain(ValueKind.Bytes, "[]uint8"),
            "time" => Plain(ValueKind.Time, "v1.Time"),
            "microTime" => Plain(ValueKind.MicroTime, "v1.MicroTime"),
            "quantity" => new ValueSchema(ValueKind.Quantity, null, null, "resource.Quantity"),
            "intOrString" => Plain(ValueKind.IntOrString, "intstr.IntOrString"),
            "raw" => Plain(ValueKind.Raw, "runtime.RawExtension"),
            "empty" => new ValueSchema(ValueKind.Object, null, () => Empty, "struct {}"),
            "schemaOrArray" => new ValueSchema(ValueKind.Raw, null, () => Get(package + ".JSONSchemaProps"), ValueSchema.SchemaOrArray),
            "schemaOrBool" => new ValueSchema(ValueKind.Raw, null, () => Get(package + ".JSONSchemaProps"), ValueSchema.SchemaOrBool),
            _ => new ValueSchema(ValueKind.Object, null, () => Get(shape), GoTypeName(shape)),
        };
    }

    // Go qualifies a type with the last element of its package path: v1.DeploymentSpec.
    private static string GoTypeName(string name)
    {
        string[] parts = name.Split('.');
        return parts[^2] + "." + parts[^1];
    }
}
