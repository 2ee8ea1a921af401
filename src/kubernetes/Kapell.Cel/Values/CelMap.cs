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

    /// <summary>False for JSON without a schema, which Kubernetes treats as a plain map.</summary>
    internal virtual bool HasSchema => true;

    internal object? At(object key) => TryGet(key, out object? value) ? value : null;
}

/// <summary>A map created by an expression.</summary>
internal sealed class MadeMap(IReadOnlyList<KeyValuePair<object, object?>> entries) : CelMap
{
    private readonly Dictionary<object, object?> _byKey = new(entries, KeyComparer.Instance);

    public override int Count => _byKey.Count;

    public override IEnumerable<object> Keys => _byKey.Keys;

    public override bool TryGet(object key, out object? value) => _byKey.TryGetValue(key, out value);

    /// <summary>Sets an entry of a literal, or removes it if the value is absent.</summary>
    public void Set(object? key, CelOptional value)
    {
        if (key is null or byte[] or IReadOnlyList<object?> or CelMap or CelOptional)
        {
            throw new CelException($"unsupported key type: {CelTypes.NameOf(key)}");
        }

        if (value.HasValue)
        {
            _byKey[key] = value.Value;
        }
        else
        {
            _byKey.Remove(key);
        }
    }

    public void Insert(object key, object? value)
    {
        if (!_byKey.TryAdd(key, value))
        {
            throw new CelException($"insert failed: key {key} already exists");
        }
    }

    private sealed class KeyComparer : IEqualityComparer<object>
    {
        public static readonly KeyComparer Instance = new();

        public new bool Equals(object? a, object? b) => CelValues.SameScalar(a, b);

        public int GetHashCode(object key) =>
            key is long or ulong or double ? Convert.ToDouble(key, System.Globalization.CultureInfo.InvariantCulture).GetHashCode()
                : key is CelOptional ? 0 : key.GetHashCode();
    }
}
