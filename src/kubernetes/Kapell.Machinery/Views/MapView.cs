using System.Text;

namespace Kapell.Machinery.Views;

/// <summary>A map of strings in a <see cref="JsonIndex"/>, such as labels or quantities. An absent map is empty.</summary>
internal readonly struct MapView(JsonView map)
{
    private ReadOnlySpan<byte> Bytes => map.IsObject ? map.Bytes : default;

    public JsonView Json => map;

    /// <summary>Searches for a key's value; null if it is absent. For many keys, use <see cref="ToDictionary"/>.</summary>
    public string? this[string key] =>
        map.IsObject && RawJson.From(Bytes, Encoding.UTF8.GetBytes(key)) is { IsEmpty: false } value ? RawJson.Text(value) : null;

    public static implicit operator JsonView(MapView view) => view.Json;

    /// <summary>Returns the keys, without decoding the values.</summary>
    public List<string> Keys()
    {
        List<string> keys = [];
        for (RawJson member = new(Bytes); member.MoveNext();)
        {
            keys.Add(Encoding.UTF8.GetString(member.Name));
        }

        return keys;
    }

    public Dictionary<string, string> ToDictionary()
    {
        Dictionary<string, string> entries = [];
        foreach ((string key, string value) in this)
        {
            entries[key] = value;
        }

        return entries;
    }

    public void Set(string key, string value) => map.FieldOrNull(key).Set(value);

    public int Count() => RawJson.Count(Bytes);

    public Enumerator GetEnumerator() => new(Bytes);

    public ref struct Enumerator(ReadOnlySpan<byte> json)
    {
        private RawJson _member = new(json);

        public (string Key, string Value) Current => (Encoding.UTF8.GetString(_member.Name), RawJson.Text(_member.Value));

        public bool MoveNext() => _member.MoveNext();
    }
}
