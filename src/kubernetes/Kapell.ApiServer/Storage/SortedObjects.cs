using System.Runtime.InteropServices;

namespace Kapell.ApiServer.Storage;

/// <summary>
/// Objects in the ordinal order of their keys, which for ASCII names is etcd's byte order. They are kept in pages. A <see cref="Freeze"/>
/// costs nothing; a later write copies the page that it changes. Not thread-safe, but a frozen copy never changes.
/// </summary>
internal sealed class SortedObjects
{
    private const int PageMax = 128;
    private List<Page> _pages = []; // none is empty
    private SortedObjects? _frozen; // the copy that shares _pages
    private long _generation; // pages of an earlier one are shared with frozen copies

    public int Count { get; private set; }

    public SortedObjects Freeze()
    {
        _generation += _frozen is null ? 1 : 0;
        return _frozen ??= new SortedObjects { _pages = _pages, Count = Count };
    }

    public StoredObject? Find(string key) => Locate(key) is (var page, >= 0 and var at) ? _pages[page].Items[at] : null;

    /// <returns>The object that had the key before.</returns>
    public StoredObject? Put(StoredObject item)
    {
        (int page, int at) = Locate(item.Key);
        List<StoredObject> items = Own(page);
        if (at >= 0)
        {
            (item, items[at]) = (items[at], item);
            return item;
        }

        items.Insert(~at, item);
        Count++;
        if (items.Count == PageMax)
        {
            _pages.Insert(page + 1, new Page(items[(PageMax / 2)..], _generation));
            items.RemoveRange(PageMax / 2, PageMax / 2);
        }

        return null;
    }

    /// <returns>The removed object.</returns>
    public StoredObject? Remove(string key)
    {
        if (Locate(key) is not (var page, >= 0 and var at))
        {
            return null;
        }

        List<StoredObject> items = Own(page);
        StoredObject removed = items[at];
        items.RemoveAt(at);
        Count--;
        if (items.Count == 0)
        {
            _pages.RemoveAt(page);
        }

        return removed;
    }

    /// <summary>The objects of one namespace, or of all, from <paramref name="startKey"/> on.</summary>
    public IEnumerable<StoredObject> Range(string ns, string startKey = "")
    {
        ((int first, int from), (int last, int to)) = Bounds(ns, startKey);
        for (int page = first; page <= last && page < _pages.Count; page++)
        {
            List<StoredObject> items = _pages[page].Items;
            for (int at = page == first ? from : 0, end = page == last ? to : items.Count; at < end; at++)
            {
                yield return items[at];
            }
        }
    }

    /// <summary>The number of objects in <see cref="Range"/>.</summary>
    public int CountOf(string ns, string startKey)
    {
        ((int Page, int At) from, (int Page, int At) to) = Bounds(ns, startKey);
        return from.Page > to.Page ? 0 : Math.Max(0, _pages[from.Page..to.Page].Sum(static p => p.Items.Count) - from.At + to.At);
    }

    private ((int Page, int At) From, (int Page, int At) To) Bounds(string ns, string startKey)
    {
        (int, int) Before(string key) => Locate(key) is var (page, at) && at < 0 ? (page, ~at) : (page, at);
        string prefix = ns.Length == 0 ? "" : ns + "/";

        // The character '0' follows '/'.
        return (Before(string.CompareOrdinal(startKey, prefix) > 0 ? startKey : prefix),
            ns.Length == 0 ? (_pages.Count, 0) : Before(ns + "0"));
    }

    /// <returns>The page that has or would get the key, and its place there; the complement of that place if the key is absent.</returns>
    private (int Page, int At) Locate(string key)
    {
        if (_pages.Count == 0)
        {
            return (0, ~0);
        }

        int page = CollectionsMarshal.AsSpan(_pages).BinarySearch(new Wanted(key));
        page = page >= 0 ? page : Math.Max(0, ~page - 1);
        return (page, CollectionsMarshal.AsSpan(_pages[page].Items).BinarySearch(new Wanted(key)));
    }

    private List<StoredObject> Own(int page)
    {
        if (_frozen is not null)
        {
            (_pages, _frozen) = ([.. _pages], null);
        }

        if (_pages.Count == 0)
        {
            _pages.Add(new Page([], _generation));
        }
        else if (_pages[page].Generation != _generation)
        {
            _pages[page] = new Page([.. _pages[page].Items], _generation);
        }

        return _pages[page].Items;
    }

    private readonly record struct Page(List<StoredObject> Items, long Generation);

    private readonly struct Wanted(string key) : IComparable<Page>, IComparable<StoredObject>
    {
        public int CompareTo(Page other) => CompareTo(other.Items[0]);

        public int CompareTo(StoredObject? other) => string.CompareOrdinal(key, other!.Key);
    }
}
