using System.Text;

namespace Kapell.Machinery.Views;

/// <summary>A read-only map of strings in a <see cref="JsonIndex"/>, such as labels or quantities. An absent map is empty.</summary>
internal readonly struct MapView(JsonView map)
{
    private ReadOnlySpan<byte> Bytes => map.IsObject ? map.Bytes : default;

    public int Count() => RawJson.Count(Bytes);

    public Enumerator GetEnumerator() => new(Bytes);

    public ref struct Enumerator(ReadOnlySpan<byte> json)
    {
        private RawJson _member = new(json);

        public (string Key, string Value) Current => (Encoding.UTF8.GetString(_member.Name), RawJson.Text(_member.Value));

        public bool MoveNext() => _member.MoveNext();
    }
}
