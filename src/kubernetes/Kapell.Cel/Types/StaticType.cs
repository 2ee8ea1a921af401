using Kapell.Cel.Values;

namespace Kapell.Cel.Types;

/// <summary>The compile-time type of an expression. A declared type also has the size limits that cost estimates need.</summary>
internal sealed class StaticType
{
    // A chain of macros can double a type's size in each step.
    private const int PartsMax = 1000;

    public static readonly StaticType Dyn = new(TypeKind.Dyn);

    /// <summary>The type of a device's attribute: like dyn, but it cannot be iterated or formatted.</summary>
    public static readonly StaticType Attribute = new(TypeKind.Dyn) { Name = "google.protobuf.Any", ElementsMax = 64 };

    public static readonly StaticType Bool = new(TypeKind.Bool) { BytesMin = 4 };
    public static readonly StaticType Int = new(TypeKind.Int);
    public static readonly StaticType String = new(TypeKind.String);
    private readonly int _parts;

    public StaticType(TypeKind kind, params StaticType[] parameters)
    {
        (Kind, Parameters) = (kind, parameters);
        HasVariables = kind == TypeKind.Variable || parameters.Any(static p => p.HasVariables);
        _parts = 1 + parameters.Sum(static p => p._parts);
        if (_parts > PartsMax)
        {
            throw new CelException($"the expression has a type of more than {PartsMax} parts; nest fewer lists and maps");
        }
    }

    public TypeKind Kind { get; }

    /// <summary>The item type of a list or optional, or the key and value types of a map.</summary>
    public StaticType[] Parameters { get; }

    public bool HasVariables { get; }

    /// <summary>The name of an object type, a receiver or a type parameter. An unnamed object or variable equals only itself.</summary>
    public string? Name { get; init; }

    /// <summary>An object's fields by their escaped names; null if any field may be selected.</summary>
    public IReadOnlyDictionary<string, StaticType>? Fields { get; init; }

    /// <summary>True for an object whose values can have more than the declared fields.</summary>
    public bool HasHiddenFields { get; init; }

    /// <summary>The most items, entries or bytes of a value.</summary>
    public long ElementsMax { get; init; }

    /// <summary>The least size of a value in JSON.</summary>
    public long BytesMin { get; init; } = 1;

    /// <summary>True for a type whose size always counts as 1.</summary>
    public bool IsScalar => Kind is TypeKind.Bool or TypeKind.Int or TypeKind.Uint or TypeKind.Double or TypeKind.Duration
        or TypeKind.Timestamp || (Kind == TypeKind.Optional && Parameters[0].IsScalar);

    public bool IsUnknown => Kind is TypeKind.Dyn or TypeKind.Variable;

    public static StaticType ListOf(StaticType item) => new(TypeKind.List, item);

    public static StaticType MapOf(StaticType key, StaticType value) => new(TypeKind.Map, key, value);

    public static StaticType OptionalOf(StaticType value) => new(TypeKind.Optional, value);

    public static StaticType ObjectOf(string name, params (string Name, StaticType Type)[] fields) => new(TypeKind.Object)
    {
        Name = name,
        Fields = fields.ToDictionary(static f => f.Name, static f => f.Type, StringComparer.Ordinal),
    };

    /// <summary>Parses a type such as <c>map(string, list(T))</c>. One capital letter is a type parameter.</summary>
    public static StaticType Parse(string text)
    {
        int open = text.IndexOf('(');
        return text switch
        {
            [_] => new(TypeKind.Variable) { Name = text },
            [>= 'A' and <= 'Z', ..] => new(TypeKind.Receiver) { Name = "kubernetes.authorization." + text },
            [.., ')'] => new(Enum.Parse<TypeKind>(text[..open], ignoreCase: true), ParseList(text[(open + 1)..^1])),
            _ => new(Enum.Parse<TypeKind>(text, ignoreCase: true)),
        };
    }

    public static StaticType[] ParseList(string text)
    {
        int depth = 0;
        for (int i = 0; i < text.Length; i++)
        {
            depth += text[i] switch { '(' => 1, ')' => -1, _ => 0 };
            if (depth == 0 && text[i] == ',')
            {
                return [Parse(text[..i]), .. ParseList(text[(i + 1)..].TrimStart())];
            }
        }

        return text.Length == 0 ? [] : [Parse(text)];
    }

    /// <summary>Compares two types, ignoring their parameters.</summary>
    public bool HasSameHead(StaticType other) => this == other
        || (Kind == other.Kind && Name == other.Name && (Name is not null || Kind is not (TypeKind.Object or TypeKind.Variable)));

    public bool IsSame(StaticType other) =>
        HasSameHead(other) && Parameters.Zip(other.Parameters).All(static p => p.First.IsSame(p.Second));

    public StaticType ReplaceVariables(Func<StaticType, StaticType> replace)
    {
        if (!HasVariables)
        {
            return this;
        }

        return Kind == TypeKind.Variable ? replace(this) : new(Kind, Array.ConvertAll(Parameters, p => p.ReplaceVariables(replace)));
    }

    /// <summary>True if a value has this type. As in cel-go, a list's first item stands for all, and flatten takes any list.</summary>
    public bool Accepts(object? value)
    {
        if (Kind == TypeKind.List && value is IReadOnlyList<object?> list)
        {
            return Parameters[0].IsUnknown || Parameters[0].Kind == TypeKind.List || list.Count == 0 || Parameters[0].Accepts(list[0]);
        }

        return IsUnknown || Kind == CelTypes.KindOf(value);
    }

    public override string ToString()
    {
        string head = Name ?? (Kind is TypeKind.Duration or TypeKind.Timestamp ? $"{Kind}".ToLowerInvariant() : CelTypes.NameOfKind(Kind));
        return Parameters.Length == 0 ? head : $"{head}({string.Join<StaticType>(", ", Parameters)})";
    }
}
