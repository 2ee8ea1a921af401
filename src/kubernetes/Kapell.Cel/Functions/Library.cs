using Kapell.Cel.Values;

namespace Kapell.Cel.Functions;

/// <summary>Dispatches function calls to the parts of the library. A part returns null if it has no matching overload.</summary>
internal static class Library
{
    /// <summary>The function namespaces: identifiers before a dot that are not variables, as in <c>sets.contains</c>.</summary>
    public static readonly IReadOnlySet<string> Namespaces = new HashSet<string>(StringComparer.Ordinal) { "sets", "math", "optional",
        "strings", "ip", "cidr", "format", "base64" };

    /// <summary>Calls a global function, such as <c>size(x)</c> or <c>sets.contains(a, b)</c>.</summary>
    public static object? Global(string name, object?[] a) =>
        Found(name, a, Standard(name, a)
            ?? Collections.Global(name, a) ?? Texts.Global(name, a) ?? KubernetesTypes.Global(name, a) ?? SemanticVersion.Global(name, a));

    /// <summary>Calls a member function, such as <c>x.startsWith(y)</c>.</summary>
    public static object? Member(string name, object? target, object?[] a) => target is ICelReceiver receiver
        ? receiver.Call(name, a)
        : Found(name, [target, .. a], (target switch
        {
            string text => Texts.Member(name, text, a),
            IReadOnlyList<object?> list => Collections.Member(name, list, a),
            DateTimeOffset or TimeSpan => Times.Member(name, target, a),
            CelOptional optional => OptionalMember(name, optional, a),
            _ => null,
        }) ?? KubernetesTypes.Member(name, target, a)
            ?? (target as SemanticVersion)?.Member(name, a) ?? (name == "size" && a.Length == 0 ? Size(target) : null));

    /// <summary>The sentinel for a function result of CEL null, because a C# null means "no matching overload".</summary>
    public static readonly object Null = new();

    private static object? Found(string name, object?[] all, object? result) =>
        result is null ? throw CelException.NoOverload(name, all) : ReferenceEquals(result, Null) ? null : result;

    private static object? Standard(string name, object?[] a) => (name, a.Length) switch
    {
        ("size", 1) => Size(a[0]),
        ("int", 1) => Conversions.Int(a[0]),
        ("uint", 1) => Conversions.Uint(a[0]),
        ("double", 1) => Conversions.Double(a[0]),
        ("string", 1) => Conversions.Text(a[0]),
        ("bytes", 1) => Conversions.Bytes(a[0]),
        ("bool", 1) => Conversions.Bool(a[0]),
        ("duration", 1) => Conversions.Duration(a[0]),
        ("timestamp", 1) => Conversions.Timestamp(a[0]),
        ("dyn", 1) => a[0] ?? Null,
        ("type", 1) => CelTypes.Known.GetValueOrDefault(CelTypes.NameOf(a[0])) ?? new CelType(CelTypes.NameOf(a[0])),
        ("matches", 2) when a is [string text, string] => Texts.Member("matches", text, [a[1]]),
        ("optional.none", 0) => CelOptional.None,
        ("optional.of", 1) => new CelOptional(true, a[0]),
        ("optional.ofNonZeroValue", 1) => IsZero(a[0]) ? CelOptional.None : new CelOptional(true, a[0]),
        _ => null,
    };

    private static object? Size(object? value) => value switch
    {
        string s => (long)(s.AsSpan().IndexOfAnyInRange('\ud800', '\udfff') < 0 ? s.Length : s.EnumerateRunes().Count()),
        byte[] b => (long)b.Length,
        IReadOnlyList<object?> l => (long)l.Count,
        CelMap m => (long)m.Count,
        _ => null,
    };

    private static object? OptionalMember(string name, CelOptional optional, object?[] a) => (name, a) switch
    {
        ("hasValue", []) => optional.HasValue,
        ("value", []) => optional.HasValue ? optional.Value ?? Null : throw new CelException("optional.none() dereference"),
        ("orValue", [var other]) => (optional.HasValue ? optional.Value : other) ?? Null,
        ("or", [CelOptional other]) => optional.HasValue ? optional : other,
        _ => null,
    };

    private static bool IsZero(object? value) => value switch
    {
        null or false or 0L or 0UL or 0.0 or "" => true,
        byte[] b => b.Length == 0,
        IReadOnlyList<object?> l => l.Count == 0,
        CelMap m => m.Count == 0,
        TimeSpan t => t == TimeSpan.Zero,
        _ => false,
    };
}
