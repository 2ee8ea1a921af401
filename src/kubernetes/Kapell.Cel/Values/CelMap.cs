using System.Diagnostics.CodeAnalysis;

namespace Kapell.Cel.Values;

/// <summary>A CEL map or object. Numeric keys are compared by value: 1, 1u and 1.0 are the same key.</summary>
public abstract class CelMap
{
    /// <summary>The number of entries.</summary>
    public abstract int Count { get; }

    /// <summary>The keys of all entries.</summary>
    public abstract IEnumerable<object> Keys { get; }

    /// <summary>Looks up a key; returns false if it is absent. A present value may be null.</summary>
    public abstract bool TryGet(object key, [MaybeNullWhen(true)] out object? value);

    /// <summary>True for an object with declared fields, which expressions select by their escaped names; false for a map.</summary>
    public virtual bool IsObject => false;
}

/// <summary>A map created by an expression.</summary>
internal sealed class MadeMap(IReadOnlyList<KeyValuePair<object, object?>> entries) : CelMap
{
    private readonly Dictionary<object, object?> _byKey = new(entries, KeyComparer.Instance);

    public override int Count => _byKey.Count;

    public override IEnumerable<object> Keys => _byKey.Keys;

    public override bool TryGet(object key, out object? value) => _byKey.TryGetValue(key, out value);

    private sealed class KeyComparer : IEqualityComparer<object>
    {
        public static readonly KeyComparer Instance = new();

        public new bool Equals(object? a, object? b) => CelValues.Same(a, b);

        public int GetHashCode(object key) =>
            key is long or ulong or double ? Convert.ToDouble(key, System.Globalization.CultureInfo.InvariantCulture).GetHashCode()
                : key.GetHashCode();
    }
}
