using System.Collections;
using System.Text.Json.Nodes;

namespace Kapell.Kinds;

/// <summary>The objects in a list. A foreach over them allocates nothing and calls no interface.</summary>
internal readonly struct ObjectItems(JsonArray? list) : IEnumerable<JsonObject>
{
    public Enumerator GetEnumerator() => new(list);

    IEnumerator<JsonObject> IEnumerable<JsonObject>.GetEnumerator() => GetEnumerator();

    IEnumerator IEnumerable.GetEnumerator() => GetEnumerator();

    public struct Enumerator(JsonArray? list) : IEnumerator<JsonObject>
    {
        private int _next;

        public JsonObject Current { get; private set; } = null!;

        readonly object IEnumerator.Current => Current;

        public bool MoveNext()
        {
            while (_next < list?.Count)
            {
                if (list[_next++] is JsonObject item)
                {
                    Current = item;
                    return true;
                }
            }

            return false;
        }

        public void Reset() => _next = 0;

        public readonly void Dispose()
        {
        }
    }
}
