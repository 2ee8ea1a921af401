using System.Buffers.Text;

namespace Kapell.Machinery;

/// <summary>
/// Lenient accessors like <see cref="JsonElementReading"/> for valid JSON that is not parsed: an absent value or one of the wrong type
/// reads as empty. Each call scans the object up to its member, which is cheaper than a parse while only a few members are read.
/// </summary>
/// <param name="json">Begins with the value. Bytes after the value are ignored.</param>
internal readonly ref struct RawValue(ReadOnlySpan<byte> json)
{
    private readonly ReadOnlySpan<byte> _json = json;

    /// <summary>False if the value is absent or null.</summary>
    public bool Exists => _json is [not (byte)'n', ..];

    public RawValue Get(scoped ReadOnlySpan<byte> name) => new(RawJson.From(_json, name));

    public string AsText() => RawJson.Text(_json);

    public string Text(scoped ReadOnlySpan<byte> name) => RawJson.Text(RawJson.From(_json, name));

    public long Long(scoped ReadOnlySpan<byte> name) => Utf8Parser.TryParse(RawJson.From(_json, name), out long number, out _) ? number : 0;

    public bool Bool(scoped ReadOnlySpan<byte> name) => RawJson.From(_json, name) is [(byte)'t', ..];

    /// <summary>Counts the items of an array.</summary>
    public int Count()
    {
        int count = 0;
        for (Enumerator items = GetEnumerator(); items.MoveNext();)
        {
            count++;
        }

        return count;
    }

    /// <summary>Enumerates the items of an array.</summary>
    public Enumerator GetEnumerator() => new(_json is [(byte)'[', ..] ? _json : default);

    public ref struct Enumerator(ReadOnlySpan<byte> array)
    {
        private readonly ReadOnlySpan<byte> _array = array;
        private RawJson _items = new(array);

        public readonly RawValue Current => new(_array[_items.ValueStart..]);

        public bool MoveNext() => _items.MoveNext();
    }
}
