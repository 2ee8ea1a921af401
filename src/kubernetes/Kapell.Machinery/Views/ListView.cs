namespace Kapell.Machinery.Views;

/// <summary>A list in a <see cref="JsonIndex"/>. An absent list is empty.</summary>
/// <remarks>Not an <see cref="IEnumerable{T}"/>: LINQ would allocate, and Native AOT would compile it again for each view.</remarks>
internal readonly struct ListView<T>(JsonView list, Func<JsonView, T> read)
{
    public JsonView Json => list;

    public bool IsEmpty => !list.IsList || !list.HasChildren;

    public static implicit operator JsonView(ListView<T> view) => view.Json;

    /// <summary>Counts the items without indexing them.</summary>
    public int Count() => list.IsObject ? 0 : RawJson.Count(list.Bytes);

    /// <summary>Returns the first item, or an absent one.</summary>
    public T First() => read(list.IsList ? list.FirstItem : default);

    /// <summary>Returns the first item that matches, or an absent one.</summary>
    public T Find(Func<T, bool> matches)
    {
        foreach (T item in this)
        {
            if (matches(item))
            {
                return item;
            }
        }

        return read(default);
    }

    /// <summary>Returns one string of each item.</summary>
    public List<string> Texts(Func<T, string> text)
    {
        List<string> texts = [];
        foreach (T item in this)
        {
            texts.Add(text(item));
        }

        return texts;
    }

    /// <summary>Appends an item and returns it. It is an empty object until it is set.</summary>
    public T Add() => read(list.Add("{}"u8));

    public Enumerator GetEnumerator() => new(list.IsList ? list.GetEnumerator() : default, read);

    public struct Enumerator(JsonView.Enumerator items, Func<JsonView, T> read)
    {
        private JsonView.Enumerator _items = items;

        public readonly T Current => read(_items.Current);

        public bool MoveNext() => _items.MoveNext();
    }
}
